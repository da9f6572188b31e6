-- A missing number is 0; a damaged one is above every token, so that nothing is granted past it. What is no number at all
-- ("nan" is one for Lua) fails every comparison.
local LIMIT = 9007199254740992

local function number(digits)
  local n = digits and (tonumber(digits) or LIMIT) or 0
  return n >= 0 and n < LIMIT and n or LIMIT
end

-- The marker is of this process, and under that nonce ('0': final). ARGV[1] is the final one, as the agent knows it; what it
-- says of the replication's id may have changed.
local function is_under(marker, nonce)
  local run, its = string.match(marker or '', '^(%S+) %S+ (%d+) ')
  return its == nonce and run == string.match(ARGV[1], '^%S+')
end

-- The node as this election sees it: KEYS[1] is the node's facts.
local function load_node()
  local facts = call('HMGET', KEYS[1], 'marker', 'floor', 'evicted', 'terms')
  local amnesiac = facts[1] ~= ARGV[1] and not is_under(facts[1], '0')
  return {marker = facts[1], amnesiac = amnesiac, floor = number(facts[2]), evicted = facts[3], terms = facts[4]}
end

-- Of a tenure that is `name`'s: its token, as a number and as it stands there, and its owner.
local function parse(tenure, name)
  local digits, owner, holder = string.match(tenure, '^(%d+) (%d+%.%x+) ([^\n]*)')
  local token = tonumber(digits)
  if holder == name and #owner == 33 and token < LIMIT then
    return token, digits, owner
  end
end

-- The election whose lease, tenure and fence are KEYS[at], [at + 1], [at + 2]: fence or floor, lease and when it expires; of
-- T its token (a number, and as it stands there) and its owner; the tenure, the fence alone. There is a T only if the tenure
-- names the lease's holder and both keys expire together. `values` are the three keys', from `first` on, if they were
-- read already.
local function facts(node, at, values, first)
  local lease_key, tenure_key = KEYS[at], KEYS[at + 1]
  if not values then
    values, first = call('MGET', lease_key, tenure_key, KEYS[at + 2]), 1
  end
  local lease, tenure, fence = values[first], values[first + 1], values[first + 2]
  local expires, token, digits, owner
  if lease then
    local tenure_expires
    expires, tenure_expires = expiries(lease_key, tenure and tenure_key)
    if tenure and expires == tenure_expires then
      token, digits, owner = parse(tenure, lease)
    end
  end
  fence = fence == digits and token or number(fence)
  return fence > node.floor and fence or node.floor, lease, expires, token, digits, owner, tenure, fence
end

-- The same as a table, with the keys.
local function load(node, at, values, first)
  local fence, lease, expires, token, _, owner, tenure, fence_alone = facts(node, at, values, first)
  return {
    lease_key = KEYS[at], tenure_key = KEYS[at + 1], fence_key = KEYS[at + 2],
    lease = lease, tenure = tenure, expires = expires, token = token, owner = owner,
    fence_alone = fence_alone, fence = fence
  }
end

-- Returns the owner under which to commit the stored lease. If a foreign renewal has separated that lease from its grant, the
-- result exceeds the grant's owner, so that no earlier operation can take the renewal back. It matches no operation at all,
-- except that a refill keeps a newer owner, by which its leader may release the lease.
local function commit_owner(e, owner, is_refill)
  if e.token or not e.lease or not e.tenure then
    return owner
  end
  local _, _, held_by = parse(e.tenure, e.lease)
  if not held_by or is_refill and owner > held_by then
    return owner
  end
  return string.sub(held_by > owner and held_by or owner, 1, 17) .. string.rep('f', 16)
end

-- Lease and tenure, with one expiry, in milliseconds since 1970, which is returned. What is left of this name's own lease
-- is never shortened. `replaced` stands behind the tenure: what a handover took, or the fence of before a claim.
local function write(e, name, token, owner, at, replaced)
  if (e.lease == name or replaced) and e.lease and e.expires > at then
    at = e.expires
  end
  local expires = text(at)
  call('SET', e.lease_key, name, 'PXAT', expires)
  call('SET', e.tenure_key, token .. ' ' .. owner .. ' ' .. name .. (replaced or ''), 'PXAT', expires)
  return at
end

-- Returns the fence that an undo restores, or nil if the grant is not a claim that its campaign can undo.
local function former_fence(e)
  return string.match(e.tenure, '^[^\n]*\n%^(%d+)$')
end

-- The fence stays for a week after the lease that it was raised or refreshed for: so it tells when that ended, too.
local WEEK = 604800000

local function raise_fence(e, token, ends)
  call('SET', e.fence_key, text(math.max(e.fence_alone, token)), 'PXAT', text((ends or now_ms()) + WEEK))
end
