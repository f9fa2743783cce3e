/** Checks the settings of Redis on which exclusion and fencing tokens depend. A setting that cannot be read is skipped. */

import { once } from 'node:events';
import type { Redis } from 'ioredis';
import { isPermanent } from '../index.ts';
import { type ExternalSettings, mismatch } from './external.ts';
import { isCluster } from './redis-clients.ts';
import type { RedisConnection } from './redis-connection.ts';

/**
 * Warns about each unsafe setting of each server, and records the position of the token counters.
 *
 * @throws (rejects) TROUPE_LOCK_BACKEND_MISMATCH if two connections lead to the same server
 */
export async function inspectRedis(
  connections: readonly RedisConnection[],
  { tokens, warn }: ExternalSettings,
): Promise<void> {
  const namesByRunId = new Map<string, string>();
  const counters: number[] = [];
  const inspect = async (connection: RedisConnection): Promise<void> => {
    const { name } = connection;
    try {
      const primary = await primaryOf(connection);
      const [counter, settings] = await Promise.all([
        connection.client.get(`${connection.prefix}token`).catch(() => null),
        readSettings(primary),
      ]);
      counters.push(Number(counter) || 0);
      tokens.observeMajority(counters, connections.length);
      for (const problem of problemsOf(settings)) warn(`Redis at ${name} ${problem}`);
      const runId = settings.get('run_id') ?? name;
      const twin = namesByRunId.get(runId);
      if (twin !== undefined) {
        const cause = new Error(`${twin} and ${name} are the same Redis server`);
        connection.conflict = mismatch('The Redis quorum', cause, 'That server would count twice. List it once.');
      }
      namesByRunId.set(runId, name);
    } catch (error) {
      // The other servers of a quorum have answered, so no call would report this error.
      const failure = connection.onFailure(error as Error);
      if (isPermanent(failure) && connections.length > 1) warn(failure.message);
    }
    if (connection.conflict !== undefined) throw connection.conflict;
  };
  await Promise.all(connections.map(inspect));
}

/** Returns the connection to the server that stores the locks. */
async function primaryOf({ client, prefix, isEnded }: RedisConnection): Promise<Redis> {
  if (client.status !== 'ready' && !isEnded) await once(client, 'ready');
  await client.lockInfo(`${prefix}holder:connect`);
  if (!isCluster(client)) return client;
  const slot = await client.cluster('KEYSLOT', `${client.options.keyPrefix ?? ''}${prefix}`);
  const address = client.slots[slot]?.[0];
  return client.nodes('master').find(({ options }) => `${options.host}:${options.port}` === address) as Redis;
}

async function readSettings(redis: Redis): Promise<Map<string, string>> {
  const [info, config] = await Promise.all([
    redis.info().catch(() => ''),
    redis.config('GET', 'appendfsync').catch(() => []),
  ]);
  const settings = new Map(info.split('\r\n').map((line) => line.split(':', 2) as [string, string]));
  const sync = Object.values(config as object).at(-1);
  return sync === undefined ? settings : settings.set('appendfsync', sync);
}

function* problemsOf(settings: ReadonlyMap<string, string>): Iterable<string> {
  const policy = settings.get('maxmemory_policy') ?? 'noeviction';
  const sync = settings.get('appendfsync') ?? 'always';
  if (policy !== 'noeviction' && settings.get('maxmemory') !== '0')
    yield `has 'maxmemory-policy ${policy}', so it can evict a held lock. Set 'maxmemory-policy noeviction'.`;
  if (settings.get('aof_enabled') === '0')
    yield "has 'appendonly no', so a restart forgets held locks. Set 'appendonly yes' and 'appendfsync always'.";
  else if (sync !== 'always')
    yield `has 'appendfsync ${sync}', so a crash can forget held locks. Set 'appendfsync always'.`;
  if (settings.get('role') === 'slave') yield 'is a replica, which cannot grant locks. Connect to the primary.';
  else if (Number(settings.get('connected_slaves')) > 0)
    yield 'replicates asynchronously, so an unplanned failover can forget held locks. Check fencing tokens at the resource.';
}
