/**
 * The lock commands as Lua scripts, which Redis runs atomically. User data reaches them only as arguments.
 *
 * KEYS are the holder, the queue (a list of claim ids), the expiry time of each queued claim (a hash), and the token
 * counter that all locks share. The holder is a string that expires: its id, token and description, separated by spaces.
 */

const READ_HOLDER = `
local holder, token, description = string.match(redis.call('GET', KEYS[1]) or '', '^(%S+) (%d+) (.*)')`;

/** `firstWaiter` drops expired claims from the front of the queue, and returns the first live one and its time left. */
const QUEUE = `
local function now()
  local time = redis.call('TIME')
  return time[1] * 1000 + math.floor(time[2] / 1000)
end
local function firstWaiter()
  while true do
    local id = redis.call('LINDEX', KEYS[2], '0')
    if not id then return nil end
    local remaining = (redis.call('HGET', KEYS[3], id) or 0) - now()
    if remaining >= 0 then return id, remaining end
    redis.call('LPOP', KEYS[2])
    redis.call('HDEL', KEYS[3], id)
  end
end`;

/** ARGV: id, ttl, description, waits. Returns the token, or a delay after which to ask again and the counter. */
export const ACQUIRE = `
local id, ttl = ARGV[1], ARGV[2]
if redis.call('EXISTS', KEYS[1], KEYS[2]) > 0 then ${READ_HOLDER} ${QUEUE}
  if holder == id then
    redis.call('PEXPIRE', KEYS[1], ttl)
    return tonumber(token)
  end
  local first, remaining = firstWaiter()
  if holder or (first and first ~= id) then
    if ARGV[4] == '1' then
      if redis.call('HSET', KEYS[3], id, now() + ttl) == 1 then redis.call('RPUSH', KEYS[2], id) end
      for index = 2, 3 do
        if redis.call('PTTL', KEYS[index]) < tonumber(ttl) then redis.call('PEXPIRE', KEYS[index], ttl) end
      end
    end
    if holder then remaining = redis.call('PTTL', KEYS[1]) end
    return { 1 + math.max(remaining, 0), redis.call('GET', KEYS[4]) or 0 }
  end
  redis.call('LPOP', KEYS[2])
  redis.call('HDEL', KEYS[3], id)
end
local token = redis.call('INCR', KEYS[4])
redis.call('SET', KEYS[1], string.format('%s %d %s', id, token, ARGV[3]), 'PX', ttl)
return token`;

/** KEYS: holder, counter. ARGV: id, ttl, token. Returns 1 if the claim holds the lock. */
export const RENEW = `${READ_HOLDER}
if holder ~= ARGV[1] then return 0 end
if tonumber(redis.call('GET', KEYS[2]) or 0) < tonumber(ARGV[3]) then redis.call('SET', KEYS[2], ARGV[3]) end
redis.call('SET', KEYS[1], holder .. ' ' .. ARGV[3] .. ' ' .. description, 'PX', ARGV[2])
return 1`;

/**
 * ARGV: id. Returns 1 if the claim existed. If the lock is free afterwards, the next claim's id is published on the
 * channel of its handle. That channel starts with the prefix, which is the common start of the keys.
 */
export const RELEASE = `
local holder = string.match(redis.call('GET', KEYS[1]) or '', '^%S+')
local removed
if holder == ARGV[1] then
  removed = redis.call('DEL', KEYS[1])
else
  removed = redis.call('HDEL', KEYS[3], ARGV[1])
  if removed == 1 then redis.call('LREM', KEYS[2], 1, ARGV[1]) end
  if holder then return removed end
end ${QUEUE}
local first = firstWaiter()
if first then
  local length = 0
  while KEYS[1]:byte(length + 1) == KEYS[2]:byte(length + 1) do length = length + 1 end
  redis.pcall('PUBLISH', KEYS[1]:sub(1, length) .. string.match(first, '^[^-]*'), first)
end
return removed`;

/** KEYS: counter. ARGV: floor, token. If the counter is below the floor, sets it to the token and returns 1. */
export const RAISE = `
if tonumber(redis.call('GET', KEYS[1]) or 0) >= tonumber(ARGV[1]) then return 0 end
redis.call('SET', KEYS[1], ARGV[2])
return 1`;

/** KEYS: holder. Returns the token, the description and the remaining time, or nil. */
export const INFO = `${READ_HOLDER}
return holder and { token, description, redis.call('PTTL', KEYS[1]) }`;
