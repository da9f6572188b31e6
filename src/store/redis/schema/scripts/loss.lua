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

local function record_term(node, term, now)
  node.terms = node.terms and note_term(node.terms, term, now or now_ms())
end

-- Calls INFO at most once per script, and only when a reply depends on it.
local function is_amnesiac(node)
  if node.evicted and node.evicted ~= '' and not node.amnesiac then
    node.amnesiac, node.evicted = node.evicted ~= evictions(), false
  end
  return node.amnesiac
end
