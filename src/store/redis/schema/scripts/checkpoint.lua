-- Stores a checkpoint, "token sequence text", unless a later one is stored. The key has no TTL, so that volatile-* policies do
-- not evict it. KEYS: checkpoint, and for a new write the tenure; a read repair has none. ARGV: the value, and for a new write the
-- writer's fencing token. A new write is accepted only while the writer's lease is on this node.
local function version(value)
  local token, sequence = string.match(value or '', '^(%d+) (%d+)')
  return tonumber(token) or 0, tonumber(sequence) or 0
end

local stored_token, stored_sequence = version(call('GET', KEYS[1]))
local token, sequence = version(ARGV[1])
local newer = token > stored_token or (token == stored_token and sequence > stored_sequence)
local same = token == stored_token and sequence == stored_sequence -- a read repair got here first
if KEYS[2] and not same then
  if not newer or version(call('GET', KEYS[2])) ~= (tonumber(ARGV[2]) or token) then
    return redis.error_reply('ERR the lease has ended, or a newer checkpoint exists')
  end
end
if newer then
  call('SET', KEYS[1], ARGV[1])
end
return 1
