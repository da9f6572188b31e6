-- What every script begins with.
local call, try = redis.call, redis.pcall

-- Numbers are whole and below 2^53. As words they are digits, never floats: %d is much the quickest, where the server's
-- machine has a long of 64 bits.
local DIGITS = string.format('%d', 4503599627370496) == '4503599627370496' and '%d' or '%.0f'

local function text(number)
  return string.format(DIGITS, number)
end

local function now_ms()
  local t = call('TIME')
  return tonumber(t[1]) * 1000 + math.floor(tonumber(t[2]) / 1000)
end
