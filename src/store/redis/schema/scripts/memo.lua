-- A text that agents share, with the number of its version. KEYS: node. ARGV: the field, version and text that the asker knows.
-- The later one stays, and is the answer.
local kept = call('HGET', KEYS[1], ARGV[1])
local version = kept and tonumber(string.match(kept, '^%d+')) or 0
if tonumber(ARGV[2]) > version then
  kept = ARGV[2] .. ' ' .. ARGV[3]
  call('HSET', KEYS[1], ARGV[1], kept)
end
return kept or ''
