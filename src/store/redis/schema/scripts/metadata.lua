-- Stores the leader's metadata as "token leader\ttext", if the candidate holds the lease. KEYS: tenure, meta. ARGV: candidate, token
-- or 0 for any, text.
local token, holder = string.match(call('GET', KEYS[1]) or '', '^(%d+) %S+ ([^\n]*)')
if holder == ARGV[1] and (ARGV[2] == '0' or ARGV[2] == token) then
  local value = token .. ' ' .. holder .. '\t' .. ARGV[3]
  if call('HGET', KEYS[2], 'metadata') ~= value then
    call('HSET', KEYS[2], 'metadata', value)
    if call('PTTL', KEYS[2]) < 0 and not call('HGET', KEYS[2], 'kept') then
      call('PEXPIRE', KEYS[2], '604800000')
    end
  end
end
return 1
