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
return knows and {'ok'} or {'PEXPIRETIME', type(why) == 'table' and why.err or tostring(why)}
