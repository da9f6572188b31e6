-- Reads or creates a cluster primary's record (topology/primary_record.c). KEYS: the node key of its last slot.
-- Returns a time after the primary last may have lost data, or 0.
local run, replication, promoted, expected, known, layout = unpack(ARGV)
local stored = call('HMGET', KEYS[1], 'primary', 'layout_copy')
local stored_run, stored_replication, loss = string.match(stored[1] or '', '^(%S+) (%S+) (%d+)$')

-- A server that was never promoted can change its replication ID without losing data.
if stored_run ~= run or (promoted == '1' and stored_replication ~= replication) then
  if known ~= '' then
    loss = known
  elseif stored[1] or expected == '1' or promoted == '1' then
    loss = text(now_ms() + 1)
  else
    loss = '0'
  end
  call('HSET', KEYS[1], 'primary', run .. ' ' .. replication .. ' ' .. loss)
end
if not stored[2] then
  call('HSET', KEYS[1], 'layout_copy', layout)
end
return tonumber(loss)
