-- Stores a checkpoint, "token sequence text", unless a later one is stored. KEYS: checkpoint. ARGV: the value, its TTL in ms.
local function version(value)
  local token, sequence = string.match(value or '', '^(%d+) (%d+) ')
  return tonumber(token) or 0, tonumber(sequence) or 0
end

local stored_token, stored_sequence = version(call('GET', KEYS[1]))
local token, sequence = version(ARGV[1])
if token > stored_token or (token == stored_token and sequence > stored_sequence) then
  call('SET', KEYS[1], ARGV[1], 'PX', ARGV[2])
end
return 1
