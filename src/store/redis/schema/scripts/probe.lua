-- Whether the server takes what elections need: each command in turn, on a key that is never there, so that nothing is
-- changed. KEYS: that key. Says 'ok', or which command was refused, and how. SET comes before all that writes: behind one that
-- did, a full server would take it.
local key = KEYS[1]
local needed = {
  {'SET', key, '', 'XX', 'PX', '1'}, {'DEL', key}, {'PEXPIREAT', key, '1'}, {'PERSIST', key}, {'TIME'}, {'MGET', key},
  {'HMGET', key, 'marker'}, {'PTTL', key}
}
for _, command in ipairs(needed) do
  local answer = try(unpack(command))
  if type(answer) == 'table' and answer.err then
    return {command[1], answer.err}
  end
end
local knows, why = pcall(expiries, key)
if not knows then
  return {'PEXPIRETIME', type(why) == 'table' and why.err or tostring(why)}
end
-- PUBLISH comes last, because elections work without it. ARGV: the channel, and 1 if it is in doubt.
-- A real message reaches every subscriber, so a server that can check its ACL does that first.
local in_doubt = ARGV[2] == '1'
if redis.acl_check_cmd then
  local exists, allowed = pcall(redis.acl_check_cmd, 'PUBLISH', ARGV[1], '')
  in_doubt = not (exists and allowed)
end
local answer = in_doubt and try('PUBLISH', ARGV[1], '')
return type(answer) == 'table' and answer.err and {'PUBLISH', answer.err} or {'ok'}
