-- SET NX GET for servers before 7.0, and what is left of the lease that stands there. KEYS: lease, tenure, fence. ARGV:
-- candidate, px.
local values = call('MGET', KEYS[1], KEYS[3], KEYS[2])
if not values[1] then
  call('SET', KEYS[1], ARGV[1], 'PX', ARGV[2])
end
return {values[1], values[2], values[3], call('PTTL', KEYS[1])}
