-- ARGV: marker, candidate, nonce that the node must be under or 0, the most that a bare lease of ours has left, the highest
-- fence beside such a lease or 0, then token and owner of each claim that was tried
local node = load_node()
local e = load(node, 2)
if e.lease == ARGV[2] and (ARGV[3] == '0' or is_under(node.marker, ARGV[3])) then
  -- A lease that a foreign agent has prolonged has a tenure that does not count, and is no less the leader's.
  local is_named = e.token or e.tenure and parse(e.tenure, e.lease)
  local ours = not is_named and e.expires >= 0 and e.expires - now_ms() <= tonumber(ARGV[4]) and
    (ARGV[5] == '0' or e.fence_alone <= tonumber(ARGV[5]))
  -- A campaign spares a copy, which can combine its owner with the equal token of a campaign that won.
  local is_removable = e.token and (ARGV[3] ~= '0' or former_fence(e))
  for i = 6, #ARGV, 2 do
    ours = ours or (is_removable and e.token == tonumber(ARGV[i]) and e.owner == ARGV[i + 1])
  end
  if ours then
    local former = e.token == e.fence_alone and former_fence(e)
    call('DEL', e.lease_key, e.tenure_key)
    if former == '0' then
      call('DEL', e.fence_key)
    elseif former then
      call('SET', e.fence_key, former, 'KEEPTTL')
    end
  end
end
return {'ok'}
