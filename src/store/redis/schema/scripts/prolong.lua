-- Renews the TTL of a meta hash, unless it has an operator's options (options.lua). KEYS: meta. ARGV: milliseconds.
if call('HGET', KEYS[1], 'kept') then
  return call('PERSIST', KEYS[1])
end
return call('PEXPIRE', KEYS[1], ARGV[1])
