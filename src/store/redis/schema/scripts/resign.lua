-- ARGV: marker, candidate, token or 0, owner or nothing, 1 to raise the fence also where no lease is, or another's
-- without a tenure, notice... Where an owner is named the fence is raised with 1 only: another one may count other nodes, and
-- needs this one back.
local node = load_node()
local e = load(node, 2)
local candidate, token, owner = ARGV[2], tonumber(ARGV[3]), ARGV[4]
if e.lease ~= candidate and not e.token and token > 0 and ARGV[5] == '1' then
  raise_fence(e, token + 1)
end
if not e.lease then
  return {'none'}
end
if e.lease ~= candidate or (token > 0 and e.token ~= token) or (owner ~= '' and e.owner ~= owner) then
  return {'no', e.lease, e.token or 0}
end
call('DEL', e.lease_key, e.tenure_key) -- first: a full server takes nothing from a script that has not written yet
if e.token then
  if owner == '' or ARGV[5] == '1' then
    raise_fence(e, e.token + 1)
  end
  notice(5, 6, e, 'resigned', text(e.token), candidate)
end
if token == 0 and node.terms then -- an operator who resumes specifies only the name
  forget_handed_term(node, e.lease_key)
end
return {'ok', e.token or 0}
