-- ARGV: marker, candidate, token, owner, from or nothing, expected token or 0, its greatest owner or nothing, px, notice...
local node = load_node()
local e = load(node, 2)
local candidate, token, owner = ARGV[2], ARGV[3], ARGV[4]
local from, expected_token, last_owner = ARGV[5], tonumber(ARGV[6]), ARGV[7]
if is_amnesiac(node) then
  return {'amnesiac'}
end
-- The holder is who has a tenure. A bare lease is a loser's for a moment, or a foreign agent's.
if (from ~= '' and (e.lease ~= from or not e.token)) or (expected_token > 0 and e.token ~= expected_token) or
    (last_owner ~= '' and (not e.token or e.owner > last_owner)) then
  return {'no', e.lease or '', e.token or 0}
end
if e.fence >= tonumber(token) then
  return {'low', e.fence}
end
local replaced = '\n-'
if e.lease then
  -- A rollback gives both keys one expiry, which would commit a stale grant, so only a committed one is saved.
  local old = e.token and e.tenure or ''
  -- A chain of handovers without an extension in between must not grow without end.
  if #old > 2048 then
    old = string.match(old, '^[^\n]*') .. '\n-'
  end
  replaced = '\n' .. text(e.expires) .. ' ' .. #e.lease .. '\n' .. e.lease .. old
end
local ago = ended_ago(e)
record_term(node, ARGV[8], nil, e.lease_key)
raise_fence(e, tonumber(token), write(e, candidate, token, owner, now_ms() + tonumber(ARGV[8]), replaced))
local options = notice(5, 9, e, e.token and 'handed_over' or 'elected', token, candidate, ago)
return {'ok', e.lease or '', e.token or 0, options}
