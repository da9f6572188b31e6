-- The options of an election, in its meta: "since fail_back_delay min_tenure lock_delay". KEYS: meta. ARGV: the same, as the
-- agent knows them (1) or as a candidate names them (0). What is kept stays, unless what is known was named earlier.
local kept = call('HGET', KEYS[1], 'options')
local since = kept and tonumber(string.match(kept, '^%d+')) or math.huge
if not kept or (ARGV[2] == '1' and tonumber(string.match(ARGV[1], '^%d+')) < since) then
  kept = ARGV[1]
  call('HSET', KEYS[1], 'options', kept)
  if call('PTTL', KEYS[1]) < 0 then -- else what was there before is renewed with the election
    call('PEXPIRE', KEYS[1], '604800000')
  end
end
return kept
