-- The term of the election's last grant, and when its last lease ends (-1: unknown). KEYS: fence, meta
local term = try('HGET', KEYS[2], 'term')
local fence_expires = expiries(KEYS[1])
return {'ok', tonumber(term) or 0, fence_expires >= WEEK and fence_expires - WEEK or -1}
