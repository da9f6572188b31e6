-- Many leases. KEYS: node, then lease, tenure, fence of each. ARGV: marker, then candidate, owner, px of each.
-- An optional argument follows, with one digit per lease: 1 if the look must fail during recovery.
-- One token per lease can follow that. Unless it is 0, a grant with another token keeps its expiry.
-- The busiest script: what all leases have in common is asked once, and the lease itself, which stays what it is,
-- gets a new expiry only. For a committed lease, it returns the token, previous expiry and previous owner. It adds the
-- fence and the current owner if the fence differs from the token or the owner has not changed.
local node = load_node()
local exact = node.amnesiac and ARGV[#KEYS + 1]
local has_tokens = ARGV[#KEYS + 2]
local now = now_ms()
local values = call('MGET', unpack(KEYS, 2))
local changed = {}
local answers = {}
local term, term_ends, term_text, term_week

-- Most leases of a call have one term: its texts are made once.
local function ends_of(px, expires, lease_key)
  if px ~= term then
    term, term_ends = not record_term(node, px, now, lease_key) and px, now + px
    term_text, term_week = text(term_ends), text(term_ends + WEEK)
  end
  if term_ends > expires then
    return term_text, term_week
  end
  return text(expires), text(expires + WEEK)
end

local function time_left(expires)
  return expires < 0 and -1 or math.max(expires - now, 0)
end

local function look(at, known)
  if exact and string.sub(exact, #answers + 1, #answers + 1) == '1' then
    return 'amnesiac'
  end
  local candidate, owner = ARGV[at], ARGV[at + 1]
  local fence, lease, expires, token, digits, held_by, tenure, fence_alone = facts(node, at, known, at - 1)
  if not token and is_amnesiac(node) then -- a reservation may have taken the place of a lost lease
    return {'amnesiac', fence_alone}
  end
  if not lease then
    return {'missing', fence}
  end
  if lease ~= candidate then
    return {'other', lease, token or 0, time_left(expires), fence}
  end
  if not token then
    return {'bare', fence, time_left(expires)}
  end
  if held_by > owner then -- "clock.agent", both padded to one length
    owner = held_by
  end
  local ends, fence_ends = ends_of(ARGV[at + 2], expires, KEYS[at])
  local required = has_tokens and tonumber(ARGV[#KEYS + 2 + #answers]) or 0
  local grant = digits .. ' ' .. owner .. ' ' .. candidate
  if owner == held_by and string.find(tenure, '\n') then
    -- A rollback can still remove this claim or handover, but restores neither the fence nor a saved lease.
    grant = grant .. (former_fence({tenure = tenure}) and '\n^' .. text(fence_alone) or '\n-')
  end
  if required == 0 or required == token then
    call('PEXPIREAT', KEYS[at], ends)
    call('SET', KEYS[at + 1], grant, 'PXAT', ends)
    call('PEXPIREAT', KEYS[at + 2], fence_ends)
  else
    call('SET', KEYS[at + 1], grant, 'XX', 'KEEPTTL')
  end
  if fence ~= token or owner == held_by then
    return {token, expires, held_by, fence, owner}
  end
  return {token, expires, held_by}
end

for at = 2, #KEYS, 3 do
  local lease = KEYS[at]
  answers[#answers + 1] = look(at, not changed[lease] and values)
  changed[lease] = true
end
return answers
