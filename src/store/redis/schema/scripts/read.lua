-- Exactly: lease, T's token, what is left, T's owner, F, the fence alone. KEYS: node, lease, tenure, fence. ARGV: marker
local node = load_node()
local e = load(node, 2)
if not e.lease or (not e.token and is_amnesiac(node)) then -- a bare one may have been set since it forgot
  return {is_amnesiac(node) and 'amnesiac' or 'none', e.fence, e.fence_alone}
end
local left = e.expires < 0 and -1 or math.max(e.expires - now_ms(), 0)
return {'name', e.lease, e.token or 0, left, e.owner or '', e.fence, e.fence_alone}
