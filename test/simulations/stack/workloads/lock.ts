/**
 * Locks in a Raft group. A client acquires a lock, renews it to confirm that it is still the holder, and releases it. It
 * also locks several keys together.
 */
import * as lock from '@troupe/lock/service';
import { backup, changeMembers } from '../administration.ts';
import { type Caller, defineWorkload, THREE } from '../workload.ts';

const KEYS = ['x', 'y', 'z'];
const TTL = 900;
/** A process releases a lock after this time, in case its client has given up on the call. */
const HOLD_MAX = 1_500;

type LockCaller = Caller<lock.Locks>;

/** A grant was certainly held from `grantedAt` until `confirmedAt`, if that is later. */
interface Grant extends lock.Fence {
  readonly requestedAt: number;
  readonly grantedAt: number;
  confirmedAt: number;
}

/** Returns the description of the first two grants of one key that break a rule. `earlier` has the lower or equal token. */
function findPair(grants: readonly Grant[], isWrong: (earlier: Grant, later: Grant) => boolean): true | string {
  for (const earlier of grants) {
    const later = grants.find(
      (each) => each !== earlier && each.key === earlier.key && each.token >= earlier.token && isWrong(earlier, each),
    );
    if (later !== undefined) return `${JSON.stringify(earlier)} and ${JSON.stringify(later)}`;
  }
  return true;
}

export const lockWorkload = defineWorkload({
  name: 'lock',
  processes: THREE,
  hasAnySize: true,
  probe: ['withAll', ['probe']],
  canJoin: true,
  start: (system, placement) => lock.start(system, { ...placement, ttl: TTL }),
  attach: (ctx) => lock.attach(ctx, { ttl: TTL }),
  operations: {
    backup,
    changeMembers,
    async acquire({ handle, options, sleep }: LockCaller, [key, method]: [string, 'lock' | 'tryLock']) {
      const held = await handle[method](key, options);
      if (held === null) return null;
      // A lease can expire during a fault, and the disposal reports that.
      const release = () =>
        held[Symbol.asyncDispose]().catch((error) => {
          if (error.code !== 'TROUPE_LOCK_LOST') throw error;
        });
      sleep(HOLD_MAX).then(release, () => {});
      return held.token;
    },
    /** Holds several keys briefly. Two calls compete in opposite orders, and would deadlock if the order mattered. */
    async withAll({ handle, options, sleep }: LockCaller, keys: string[]) {
      const hold = (order: string[]) => handle.withLock(order, ({ fences }) => sleep(10).then(() => fences), options);
      return (await Promise.all([hold(keys), hold(keys.toReversed())])).flat();
    },
    renew: async ({ handle, options }: LockCaller, fence: lock.Fence) => void (await handle.renew(fence, options)),
    unlock: ({ handle, options }: LockCaller, fence: lock.Fence) => handle.unlock(fence, options),
    holder: async ({ handle, options }: LockCaller, key: string) => (await handle.info(key, options))?.token ?? null,
    isLocked: ({ handle, options }: LockCaller, key: string) => handle.isLocked(key, options),
    status: async ({ handle, options }: LockCaller, _: null) => (await handle.status(options)).size,
  },
  history: (): Grant[] => [],
  async operate(client, grants) {
    const key = client.pick('key', KEYS);
    const choice = client.choose('operation', 14);
    if (choice === 11) return client.call('status', null);
    const requestedAt = client.now;
    if (choice > 11) {
      const several = await client.call('withAll', choice === 12 ? KEYS : KEYS.filter((other) => other !== key));
      if (several.type !== 'ok') return;
      for (const fence of several.value)
        grants.push({ ...fence, requestedAt, grantedAt: client.now, confirmedAt: requestedAt });
      return client.reach('several keys are locked');
    }
    const result = await client.call('acquire', [key, choice < 8 ? 'lock' : 'tryLock']);
    if (result.type !== 'ok') return;
    if (result.value === null) return client.reach('a lock is contended');
    const fence = { key, token: result.value };
    const grant = { ...fence, requestedAt, grantedAt: client.now, confirmedAt: requestedAt };
    grants.push(grant);
    await client.sleep(client.choose('hold', 40));
    const askedAt = client.now;
    // A renewal or a read that starts now shows that the lock is still held.
    const isHeld =
      choice % 2 === 0
        ? (await client.call('renew', fence, true)).type === 'ok'
        : await client.call('holder', key, true).then((holder) => holder.type === 'ok' && holder.value === fence.token);
    if (isHeld) grant.confirmedAt = askedAt;
    if (isHeld) client.reach('a lock is confirmed');
    return client.call('unlock', fence, true);
  },
  async finish(client, grants) {
    // This never succeeds if the two orders deadlock.
    await client.until('withAll', KEYS);
    for (const key of KEYS) {
      await client.until('isLocked', key, (isLocked) => !isLocked);
      const requestedAt = client.now;
      const token = (await client.until('acquire', [key, 'lock'])) as number;
      grants.push({ key, token, requestedAt, grantedAt: client.now, confirmedAt: requestedAt });
    }
  },
  promises: {
    'a lock has one holder at a time': (grants) =>
      findPair(grants, (earlier, later) => later.grantedAt < earlier.confirmedAt),
    'fencing tokens increase': (grants) =>
      findPair(grants, (earlier, later) => later.token === earlier.token || later.grantedAt < earlier.requestedAt),
  },
  sometimes: ['a lock is contended', 'a lock is confirmed', 'several keys are locked'],
});
