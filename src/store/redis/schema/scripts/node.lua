-- The node's facts. KEYS: node. The first argument says what to do:
--   read
--   mark, marker it must have (empty: none), marker, floor, ceiling, max_term, key layout or nothing, hold-off or nothing
--   raise, marker it must have, ceiling, max_term
-- Flags may follow the verb: `single` (the only node), `volatile` (detect evictions), `dry` (a read writes nothing).
local FACTS = {'marker', 'floor', 'ceiling', 'max_term', 'evicted', 'terms', 'synced', 'holdoff', 'handed', 'used_term'}
local verb = string.match(ARGV[1], '^%a+')
local single, volatile = string.find(ARGV[1], ' single'), string.find(ARGV[1], ' volatile')
local facts = call('HMGET', KEYS[1], unpack(FACTS))
local answer = 'ok'
facts[5] = facts[5] ~= '' and facts[5]

local counter = verb ~= 'raise' and (volatile or facts[5]) and evictions()
if counter == nil and (volatile or facts[5]) then
  return redis.error_reply('NOINFO scripts cannot read evicted_keys from INFO')
end

local function set(i, value)
  facts[i] = value
  call('HSET', KEYS[1], FACTS[i], value)
end

local function raise(i, value)
  if tonumber(value) > tonumber(facts[i] or '0') then
    set(i, value)
  end
end

if counter == '0' and not facts[5] and not string.find(ARGV[1], ' dry') then
  set(5, counter)
end
if verb == 'mark' then
  if (facts[1] or '') ~= ARGV[2] then
    answer = 'changed'
  else
    for i = 2, 4 do
      raise(i, ARGV[i + 2])
    end
    if facts[1] ~= ARGV[3] then
      set(1, ARGV[3])
      if counter and not string.find(ARGV[3], ' 0 0$') then -- a new recovery covers all evictions so far
        set(5, volatile and counter or '')
      end
    end
    if ARGV[8] then
      set(8, ARGV[8])
    end
    if ARGV[7] == 'flat' then
      call('HSET', KEYS[1], 'flat', '1')
    elseif ARGV[7] == 'kind' then
      call('HSET', KEYS[1], 'layout', ARGV[7])
    end
    call('PERSIST', KEYS[1])
  end
elseif verb == 'raise' then
  -- The replication's id, the second word, may have changed.
  if string.gsub(facts[1] or '', ' %S+', '', 1) ~= string.gsub(ARGV[2], ' %S+', '', 1) then
    return {'amnesiac'}
  end
  if single then
    local now = now_ms()
    set(6, facts[6] and note_term(facts[6], '0', now) or text(now) .. ' ' .. (facts[4] or '0') .. ' 0')
    set(7, text(now))
  end
  raise(3, ARGV[3])
  raise(4, ARGV[4])
end
local t = call('TIME')
local reply = {answer, facts[1] or '', facts[2] or '0', facts[3] or '0', facts[4] or '0',
               tonumber(t[1]) * 1000000 + tonumber(t[2])}
if single or counter then
  local since, old, new = string.match(facts[6] or '', '^(%d+) (%d+) (%d+)$')
  reply[7] = counter and facts[5] ~= '' and counter ~= (facts[5] or '0') and 1 or 0
  reply[8] = old and math.max(used_old_term(facts[10], since, old), new) or reply[5]
  -- A lease that had not ended when an agent last reached this data may have been renewed in a lost write.
  for _, ends, term in string.gmatch(facts[9] or '', HANDED_LINE) do
    if tonumber(ends) >= tonumber(facts[7] or '0') then
      reply[8] = math.max(reply[8], term)
    end
  end
  reply[9], reply[10] = facts[7] or '0', facts[8] or ''
end
return reply
