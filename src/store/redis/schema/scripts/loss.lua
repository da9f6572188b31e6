-- What the node key records about possible data loss (store/redis/quorum/holdoff.c).

-- The server's eviction counter, as text. It is compared with the field `evicted`, which is set only under a
-- volatile-* policy. The node key has no expiry, so such a policy cannot evict it.
local function evictions()
  local info = try('INFO', 'stats')
  return type(info) == 'string' and string.match(info, '\nevicted_keys:(%d+)') or nil
end

-- The field `terms` exists only on a single node: "SINCE OLD NEW". NEW is the longest term written since SINCE, and
-- OLD the longest of the period before. OLD is dropped once its leases have expired. Returns the field's new value.
local function note_term(terms, term, now)
  local since, old, new = string.match(terms, '^(%d+) (%d+) (%d+)$')
  if since and now >= since + math.max(old, 60000) then
    terms = text(now) .. ' ' .. new .. ' ' .. term
  elseif since and tonumber(term) > tonumber(new) then
    terms = since .. ' ' .. old .. ' ' .. term
  else
    return terms
  end
  try('HSET', KEYS[1], 'terms', terms)
  return terms
end

-- The field `handed` has a line "END TERM LEASE_KEY" for each lease that got its term from a handover. Such a term counts
-- like those in `terms`, but only until the lease ends, so that a pause leaves nothing behind.
local HANDED_LINE, HANDED_BYTES = '((%d+) (%d+) ([^\n]*)\n)', 16384

-- Returns the field without the lease's line and without expired lines, and the end and term of the lease's line.
local function handed_without(lease_key, now)
  local handed, kept, its_end, its_term = try('HGET', KEYS[1], 'handed'), {}, 0, 0
  for line, ends, term, key in string.gmatch(type(handed) == 'string' and handed or '', HANDED_LINE) do
    if tonumber(ends) > now and key == lease_key then
      its_end, its_term = tonumber(ends), tonumber(term)
    elseif tonumber(ends) > now then
      kept[#kept + 1] = line
    end
  end
  return table.concat(kept), its_end, its_term
end

-- Version 1.1 also adds a handover's term to the OLD of `terms`, and keeps "SINCE OLD" in the field `used_term`. Returns that OLD.
local function used_old_term(used, since, old) -- luacheck: ignore 211 (used by node.lua)
  return type(used) == 'string' and string.match(used, '^' .. since .. ' (%d+)$') or old
end

-- A term that ends in ".0" is set on the holder's behalf. Returns true for such a term, which applies to one lease only.
local function record_term(node, term, now, lease_key)
  if not node.terms then
    return false
  end
  now = now or now_ms()
  local ms = string.match(term, '^(%d+)%.0$')
  if ms then
    local others, ends, longest = handed_without(lease_key, now)
    if #others < HANDED_BYTES then
      local line = text(math.max(ends, now + ms)) .. ' ' .. text(math.max(longest, tonumber(ms))) .. ' ' .. lease_key
      try('HSET', KEYS[1], 'handed', others .. line .. '\n')
      return true
    end
  end
  node.terms = note_term(node.terms, ms or term, now)
  return ms ~= nil
end

-- Calls INFO at most once per script, and only when a reply depends on it.
local function is_amnesiac(node)
  if node.evicted and node.evicted ~= '' and not node.amnesiac then
    node.amnesiac, node.evicted = node.evicted ~= evictions(), false
  end
  return node.amnesiac
end

-- Called after a resignation. The election's own term stops counting once `synced` is later than the end of its lease. A
-- connected agent would advance `synced` within a second, but there may be none.
local function forget_handed_term(node, lease_key)
  local now = now_ms()
  local others, ends = handed_without(lease_key, now)
  if ends > 0 and not is_amnesiac(node) then
    try('HSET', KEYS[1], 'handed', others, 'synced', text(now + 1))
  end
end
