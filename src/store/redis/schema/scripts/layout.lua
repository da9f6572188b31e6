-- The layout of the deployment's keys, as this server knows it. KEYS: node, and in modes that have it, the server's place.
-- ARGV: what to write if it knows nothing, or nothing, to ask only. What we left there before there was such a word is flat.
local facts = call('HMGET', KEYS[1], 'layout', 'marker', 'flat')
local place = KEYS[2] and call('GET', KEYS[2])
if facts[3] and facts[1] ~= 'kind' then
  return 'flat leases' -- without this field, a flat deployment may also be an old one that was set to kind
elseif facts[1] then
  return facts[1]
elseif place and string.sub(place, -5) == ' kind' then
  return 'kind'
elseif place or facts[2] then
  return 'flat'
elseif ARGV[1] ~= '' then
  call('HSET', KEYS[1], 'layout', ARGV[1])
end
return ARGV[1]
