-- ARGV: marker, candidate, token, owner, force, nonce of the recovering marker that was seen or 0, px
local node = load_node()
local e = load(node, 2)
local candidate, token, owner, force = ARGV[2], tonumber(ARGV[3]), ARGV[4], ARGV[5] == '1'
local seen = force and ARGV[6] ~= '0' and is_under(node.marker, ARGV[6])
local ends = now_ms() + tonumber(ARGV[7])
local own = e.lease == candidate
-- What was copied to a node that recovered says nothing against the tenure of a leader that counted the others.
if (force and e.fence_alone or e.fence) > token then
  return {'low', e.fence}
end
local same = own and e.token == token
if e.lease and not same and not (own and not e.token or force and e.token and e.token < token) then
  return {'other'}
end
if is_amnesiac(node) and not seen then
  return {'amnesiac'}
end
if same and e.owner > owner then -- "clock.agent", both padded to one length
  owner = e.owner
end
record_term(node, ARGV[7])
raise_fence(e, token, write(e, candidate, ARGV[3], commit_owner(e, owner, not force), ends))
return {'ok'}
