-- Reads one key for import.lua. KEYS: the key. ARGV: its type. Returns the key's TTL in milliseconds, followed by its value or by
-- its fields and values. The reply is empty if the key is missing or has another Redis type.
local is_hash = ARGV[1] == 'meta' or ARGV[1] == 'node'
local value = try(is_hash and 'HGETALL' or 'GET', KEYS[1])
if type(value) == 'table' and value.err then
  return string.find(value.err, 'WRONGTYPE') and {} or value
end
local reply = is_hash and value or {value or nil}
if #reply > 0 then
  table.insert(reply, 1, text(call('PTTL', KEYS[1])))
end
return reply
