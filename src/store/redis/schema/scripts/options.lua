-- Stores an election's options in its meta hash, as "since fail_back_delay min_tenure lock_delay". The lowest `since` applies,
-- so a change uses a lower one than it replaces. KEYS: meta. ARGV: the value; 1 if the agent knows it to be in force, or 0 if a
-- candidate proposes it.
--
-- An operator's change also passes the checkpoint key and the value of a deleted checkpoint. It sets the field `kept`, and a hash
-- with that field has no TTL. That includes cleared options, which must outlive the older ones of a node that missed the change.
-- The checkpoint key is created so that a scan for checkpoints finds the election.
local kept = call('HGET', KEYS[1], 'options')
local since = kept and tonumber(string.match(kept, '^%d+')) or math.huge
local value
if not kept or (ARGV[2] == '1' and tonumber(string.match(ARGV[1], '^%d+')) < since) then
  value = ARGV[1]
elseif ARGV[2] == '0' and string.match(kept, '^%d+ 0 0 0$') then -- they were cleared
  value = text(since - 1) .. string.match(ARGV[1], ' .*')
end
if value then
  call('HSET', KEYS[1], 'options', value)
end
if KEYS[2] and (value or kept) == ARGV[1] then
  call('HSET', KEYS[1], 'kept', ARGV[1])
  call('SET', KEYS[2], ARGV[3], 'NX')
end
if call('HGET', KEYS[1], 'kept') then
  call('PERSIST', KEYS[1])
elseif value and call('PTTL', KEYS[1]) < 604800000 then
  call('PEXPIRE', KEYS[1], '604800000')
end
return value or kept
