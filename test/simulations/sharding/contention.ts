/** Other systems come and go on a shared store, and take shards. The model predicts what this one concludes, and when. */
import { Contention } from '../../../packages/entity/src/sharding/contention.ts';
import type { Presence } from '../../../packages/entity/src/store/entity-store.ts';
import type { Bench } from './bench.ts';

const PERIOD = 3_000;
const RECONNECT_TIME = 4_000;
const EXPIRY = 15_000;
const REPORT_DURATION = 60_000;

export async function shareStore(bench: Bench): Promise<void> {
  const cluster = bench.pick('cluster', [undefined, undefined, 'shop']);
  /** A running system renews its row. That of a crashed one expires. */
  const drawOthers = () =>
    bench
      .someOf('others', [true, false])
      .map((hasPriority) => ({ hasPriority, seenAt: bench.pick('last seen', [Infinity, bench.now - 1]) }));
  let [others, isDown, isListed, changes, takenAt] = [drawOthers(), false, false, 0, -Infinity];
  /** An outage ends all sessions, and hides the other systems until they reconnect. */
  const restartedAt = bench.now - bench.pick('uptime', [Infinity, 0, 1_000]);
  let [hiddenUntil, hasLapsed, keptUntil] = [restartedAt + PERIOD + 500, false, -Infinity];
  const within = (expiry: number) => {
    const rows = others.filter(({ seenAt }) => bench.now - seenAt < expiry && bench.now >= hiddenUntil);
    return { count: rows.length, havePriority: rows.some(({ hasPriority }) => hasPriority) };
  };
  const presence: Presence = {
    async announce(_cluster, expiry) {
      if (isDown) throw new Error('The server is down.');
      await bench.sleep(0);
      isListed = true;
      return { ...within(expiry), hasLapsed, listAge: bench.now - restartedAt };
    },
    withdraw: async () => void (isListed = false),
  };
  const { kernel } = bench.system;
  const contention = new Contention(
    Object.assign(bench.kernel(), { use: kernel.use.bind(kernel) }),
    presence,
    cluster,
    () => changes++,
  );
  let outcome: string | undefined;
  void contention
    .start()
    ?.then(async () => {
      const readyAt = Math.max(bench.now, cluster === undefined ? restartedAt + RECONNECT_TIME : 0);
      await contention.mustBeAlone();
      if (!others.some(({ hasPriority }) => hasPriority)) bench.expect('the end of a start', bench.now, readyAt);
    })
    .then(
      () => 'ok',
      ({ code }) => code,
    )
    .then((result) => (outcome = result));
  await bench.advance(EXPIRY + PERIOD);
  let known = within(EXPIRY);
  bench.expect('a start', outcome, cluster === undefined && known.havePriority ? 'TROUPE_ENTITY_STORE_IN_USE' : 'ok');
  async function wait(periods: number): Promise<void> {
    for (let count = 0; count < periods; count++) {
      const before = JSON.stringify(known);
      changes = 0;
      await bench.advance(PERIOD);
      const isMissing = known.havePriority && !within(EXPIRY).havePriority;
      if (isDown || !isMissing) keptUntil = -Infinity;
      else if (hasLapsed && keptUntil < bench.now) keptUntil = bench.now + EXPIRY;
      if (!isDown && bench.now >= keptUntil) known = within(EXPIRY);
      hasLapsed = isDown;
      bench.expect('the reported changes', changes, Number(JSON.stringify(known) !== before));
    }
  }
  const operations = {
    others: () => (others = drawOthers()),
    server: () => (isDown = bench.oneIn(4, 'down')),
    outage: () => ([hiddenUntil, hasLapsed] = [bench.now + bench.pick('reconnection', [2, 8]) * PERIOD, true]),
    wait: () => wait(bench.pick('periods', [1, 10])),
    'shards are taken': () => {
      contention.onTaken(1);
      if (bench.now - takenAt >= REPORT_DURATION) takenAt = bench.now;
    },
  };
  await bench.perform(24, operations, () => {
    const problem = known.count > 0 ? 'is using' : bench.now - takenAt < REPORT_DURATION ? 'has taken' : undefined;
    bench.expect('the problem', /is using|has taken/.exec(contention.problem ?? '')?.[0], problem);
    bench.expect('whether it claims on demand', contention.claimsOnDemand, cluster === undefined && known.havePriority);
  });
  bench.after(bench.pick('stop after', [1, PERIOD]), () => void contention.stop());
  await bench.advance(PERIOD);
  bench.expect('the row and the timers after a stop', [isListed, bench.timers.size], [false, 0]);
}
