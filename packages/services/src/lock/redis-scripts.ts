/**
 * The lock commands as Lua scripts, which Redis runs atomically. User data reaches them only as arguments.
 *
 * KEYS are the holder (a hash that expires), the queue (a list of claim ids), the expiry time of each queued claim
 * (a hash), and the token counter that all locks share.
 */

const NOW = `
local function now()
  local time = redis.call('TIME')
  return time[1] * 1000 + math.floor(time[2] / 1000)
end`;

/** Drops expired claims from the front of the queue. Returns the first live claim and its remaining time. */
const FIRST_WAITER = `${NOW}
local function firstWaiter()
  while true do
    local id = redis.call('LINDEX', KEYS[2], 0)
    if not id then return nil end
    local remaining = (redis.call('HGET', KEYS[3], id) or 0) - now()
    if remaining >= 0 then return id, remaining end
    redis.call('LPOP', KEYS[2])
    redis.call('HDEL', KEYS[3], id)
  end
end`;

/** ARGV: id, ttl, details, waits. Returns the token, or a negated delay after which to ask again. */
export const ACQUIRE = `${FIRST_WAITER}
local id, ttl = ARGV[1], ARGV[2]
local holder = redis.call('HGET', KEYS[1], 'id')
if holder == id then
  redis.call('PEXPIRE', KEYS[1], ttl)
  return tonumber(redis.call('HGET', KEYS[1], 'token'))
end
local first, remaining = firstWaiter()
if not holder and (not first or first == id) then
  if first then
    redis.call('LPOP', KEYS[2])
    redis.call('HDEL', KEYS[3], id)
  end
  local token = redis.call('INCR', KEYS[4])
  redis.call('HSET', KEYS[1], 'id', id, 'token', token, 'since', now(), 'details', ARGV[3])
  redis.call('PEXPIRE', KEYS[1], ttl)
  return token
end
if ARGV[4] == '1' then
  if redis.call('HSET', KEYS[3], id, now() + ttl) == 1 then redis.call('RPUSH', KEYS[2], id) end
  for index = 2, 3 do
    if redis.call('PTTL', KEYS[index]) < tonumber(ttl) then redis.call('PEXPIRE', KEYS[index], ttl) end
  end
end
if holder then remaining = redis.call('PTTL', KEYS[1]) end
return -1 - math.max(remaining, 0)`;

/** KEYS: holder, counter. ARGV: id, ttl, token. Returns 1 if the claim holds the lock. */
export const RENEW = `
if redis.call('HGET', KEYS[1], 'id') ~= ARGV[1] then return 0 end
redis.call('HSET', KEYS[1], 'token', ARGV[3])
if tonumber(redis.call('GET', KEYS[2]) or 0) < tonumber(ARGV[3]) then redis.call('SET', KEYS[2], ARGV[3]) end
return redis.call('PEXPIRE', KEYS[1], ARGV[2])`;

/**
 * ARGV: id. Returns 1 if the claim existed. If the lock is free afterwards, the next claim's id is published on the
 * channel of its handle.
 */
export const RELEASE = `${FIRST_WAITER}
local holder = redis.call('HGET', KEYS[1], 'id')
local removed
if holder == ARGV[1] then
  removed = redis.call('DEL', KEYS[1])
else
  removed = redis.call('HDEL', KEYS[3], ARGV[1])
  if removed == 1 then redis.call('LREM', KEYS[2], 1, ARGV[1]) end
  if holder then return removed end
end
local first = firstWaiter()
if first then redis.pcall('PUBLISH', 'troupe:lock:' .. string.match(first, '^[^-]*'), first) end
return removed`;

/** KEYS: holder. Returns the token, details, age and remaining time, or nil. */
export const INFO = `${NOW}
local holder = redis.call('HMGET', KEYS[1], 'token', 'details', 'since')
if not holder[1] then return nil end
return { tonumber(holder[1]), holder[2], now() - holder[3], redis.call('PTTL', KEYS[1]) }`;
