-- ARGV: marker, candidate, token or 0, owner or nothing, 1 to raise the fence also where no lease is, or one
-- without a tenure, notice... Where an owner is named the fence is raised with 1 only: another one may count other nodes, and
-- needs this one back.
local node = load_node()
local e = load(node, 2)
local candidate, token, owner = ARGV[2], tonumber(ARGV[3]), ARGV[4]

-- Removes the resigned lease from those that handovers have saved in the grant, so that no rollback puts it back.
local function forget_replaced()
  local at = 1
  while true do
    local line_end, length, name_at = string.match(e.tenure, '^[^\n]*()\n%-?%d+ (%d+)\n()', at)
    if not line_end then
      return
    end
    at = name_at + length
    local its_token, its_owner = string.match(e.tenure, '^(%d+) (%S+) ', at)
    if string.sub(e.tenure, name_at, at - 1) == candidate and (token == 0 or tonumber(its_token) == token) and
        (owner == '' or its_owner == owner) then
      call('DEL', e.tenure_key) -- a full server accepts SET only after another write
      call('SET', e.tenure_key, string.sub(e.tenure, 1, line_end) .. '-', 'PXAT', text(e.expires))
      return
    end
  end
end

-- Raises the fence that the undo of a later claim would restore, so that no late repair can put the resigned lease back.
local function raise_former_fence()
  local former = ARGV[5] == '1' and token > 0 and token < e.token and owner == '' and former_fence(e)
  if former and tonumber(former) <= token then
    call('DEL', e.tenure_key)
    call('SET', e.tenure_key, string.match(e.tenure, '^[^\n]*') .. '\n^' .. text(token + 1), 'PXAT', text(e.expires))
  end
end

if not e.token and token > 0 and ARGV[5] == '1' then
  raise_fence(e, token + 1)
end
if not e.lease then
  return {'none'}
end
if e.lease ~= candidate or (token > 0 and e.token ~= token) or (owner ~= '' and e.owner ~= owner) then
  if e.token then
    forget_replaced()
    raise_former_fence()
  end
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
