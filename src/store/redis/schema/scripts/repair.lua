-- ARGV: marker, candidate, token, owner, force, nonce of the recovering marker that was seen or 0, px
local node = load_node()
local e = load(node, 2)
local candidate, token, owner, force = ARGV[2], tonumber(ARGV[3]), ARGV[4], ARGV[5] == '1'
local seen = force and ARGV[6] ~= '0' and is_under(node.marker, ARGV[6])
local ends = now_ms() + tonumber(ARGV[7])
local own = e.lease == candidate
local same = own and e.token == token
local is_block = candidate == 'election-agent:disputed'
-- What was copied to a node that recovered says nothing against the tenure of a leader that counted the others.
-- The rollback of a handover leaves its fence above the grant that it puts back.
if (force and e.fence_alone or e.fence) > token and not (seen and same) then
  return {'low', e.fence}
end
if e.lease and not same and not ((own or is_block) and not e.token or force and e.token and e.token < token) then
  return {'other'}
end
if is_amnesiac(node) and not seen then
  return {'amnesiac'}
end
if same and e.owner > owner then -- "clock.agent", both padded to one length
  owner = e.owner
end
-- A block outlasts the lease that it replaces, which may have been renewed since the agent read it.
if is_block and e.lease and e.expires > ends then
  ends = e.expires
end
record_term(node, ARGV[7])
raise_fence(e, token, write(e, candidate, ARGV[3], commit_owner(e, owner, not force), ends))
return {'ok'}
