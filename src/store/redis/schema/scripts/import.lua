-- Merges another node's copy of a key into this node's, and never replaces newer data. KEYS: the key. ARGV: its type, and the
-- reply of export.lua.
local key, key_type, ttl = KEYS[1], ARGV[1], tonumber(ARGV[2])

-- Checkpoints start with a token and a sequence number. The other values start with a token or a version.
local function version(value)
  local first, second = string.match(value or '', '^(%d+) ?(%d*)')
  return tonumber(first) or -1, tonumber(second) or 0
end

local function is_higher(a, b)
  local a_first, a_second = version(a)
  local b_first, b_second = version(b)
  return a_first > b_first or (a_first == b_first and a_second > b_second)
end

local function import_fields(stored)
  local kept, offered = {}, {}
  for i = 1, #stored, 2 do
    kept[stored[i]] = stored[i + 1]
  end
  for i = 3, #ARGV, 2 do
    offered[ARGV[i]] = ARGV[i + 1]
  end
  local has_more_events = is_higher(offered.n, kept.n)
  for field, value in pairs(offered) do
    local is_wanted
    if key_type == 'node' then -- its other fields describe the node itself
      is_wanted = (field == 'id' or string.find(field, '^status ')) and is_higher(value, kept[field])
    elseif field == 'options' or field == 'kept' then -- the lowest version applies
      is_wanted = not kept[field] or version(value) < version(kept[field])
    elseif field == 'metadata' then
      is_wanted = is_higher(value, kept.metadata)
    else
      is_wanted = has_more_events
    end
    if is_wanted then
      call('HSET', key, field, value)
    end
  end
end

local is_hash = key_type == 'meta' or key_type == 'node'
local stored = try(is_hash and 'HGETALL' or 'GET', key)
if type(stored) == 'table' and stored.err then
  return string.find(stored.err, 'WRONGTYPE') and 0 or stored
end
if is_hash then
  import_fields(stored)
elseif key_type == 'checkpoint' and is_higher(ARGV[3], stored) then
  call('SET', key, ARGV[3])
elseif key_type == 'fence' and not stored and ttl > 0 then
  -- Only the expiry is needed, which dates the last lease for the lock delay. The node's floor covers the token. It could be
  -- from a failed claim, and would then block the repair of the active lease.
  call('SET', key, '1', 'PX', ARGV[2])
end
if key_type == 'meta' and call('HGET', key, 'kept') then -- see options.lua
  call('PERSIST', key)
elseif (key_type == 'meta' or key_type == 'fence') and ttl > 0 and call('PTTL', key) < ttl then
  call('PEXPIRE', key, ARGV[2])
end
return 1
