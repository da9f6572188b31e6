-- Reads one row of a complete list of checkpoints. KEYS: checkpoint, meta. Returns the checkpoint and the operator's options
-- (options.lua), each empty if there is none. Options that a candidate proposed after the operator's were cleared are not returned.
local meta = try('HMGET', KEYS[2], 'options', 'kept')
local options = meta[2] and (string.match(meta[2], '^%d+ 0 0 0$') or meta[1])
return {call('GET', KEYS[1]) or '', options or ''}
