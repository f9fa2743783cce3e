/** What happens to the workers and the store of one host, in a cluster or alone. */
import type { System } from '@troupe/actors';
import { expectAmong, expectBetween, outcomeOf, PROMPT, sleepUntil, TIMEOUT, UNAVAILABLE, UNKNOWN } from './checks.ts';
import { Exiter } from './definitions.ts';
import { type Fleet, type Member, refOf, WORKERS, type Worker } from './fleet.ts';
import { SHARDS } from './layout.ts';
import { change, type Event, join, oneOf, ROUND } from './operator.ts';

const NODE_DOWN = 'TROUPE_NODE_DOWN';
const CAUSES = ['entity', 'entity', 'actor', 'operator'] as const;
const SEARCHES_MAX = 200;
/** The time in which a worker restarts and gets its first shards, in ticks. */
const RESTART = 700;

/** Whether a host gets shards that have no owner. */
const regains = ({ layout }: Fleet, { name }: Member): boolean =>
  SHARDS.some((shard) => layout.claim(shard, undefined).owner === name);

async function withWorkers(fleet: Fleet): Promise<Member> {
  for (;;) {
    const serves = (host: Member): boolean =>
      regains(fleet, host) && fleet.assignments.some(({ owner }) => owner === host.name);
    const host = fleet.hosts.find((each) => each.configured.length > 0 && serves(each));
    if (host !== undefined) return host;
    const { types, version, release } = fleet.hosts.find((each) => regains(fleet, each)) as Member;
    await join(fleet, { configured: fleet.drawWorkers(), types, version, release });
  }
}

const shardsOn = (fleet: Fleet, host: Member, node: string): Promise<number> =>
  fleet.call(host, async ({ service }) => ((await service.entities.status()).get(node) as { shards: number }).shards);

/** Ends a worker's thread, and resolves with the time at which it did so. */
async function end(fleet: Fleet, host: Member, worker: Worker, cause: (typeof CAUSES)[number]): Promise<number> {
  const { run } = fleet;
  async function byEntity(system: System): Promise<void> {
    for (let search = 0; search < SEARCHES_MAX; search++) {
      const type = run.pick('type', host.types);
      const target = { type, key: fleet.newKey(type) };
      const { ask } = refOf(system, target);
      if (fleet.serverOf(target) === host.name && (await ask.where()).node === worker)
        return run.expect('a call that ends its thread', await outcomeOf(ask.exit(0)), UNKNOWN);
    }
    run.expect(`the entities on ${worker}`, 'none', 'some');
  }
  return await fleet.call(host, async ({ system }) => {
    if (cause === 'entity') await byEntity(system);
    else if (cause === 'operator') await system.kill(worker);
    else await outcomeOf((await system.spawn(Exiter, undefined, { node: worker, restart: 'temporary' })).ask.exit());
    return run.world.now;
  });
}

async function add(fleet: Fleet, host: Member, worker: Worker): Promise<void> {
  fleet.run.note('a worker is added');
  const plan = host.state === 'broken' ? { joining: [host], delay: 2 * ROUND } : {};
  host.workers.add(worker);
  host.state = 'up';
  await change(fleet, { ...plan, victims: [host] }, () => fleet.call(host, ({ system }) => system.addNode(worker)));
}

/** A worker with restarts left gets shards again, unless entities have used up its restarts. */
async function crash(fleet: Fleet, host: Member, worker: Worker): Promise<void> {
  const { run } = fleet;
  const { restarts, restartPeriod } = WORKERS[worker];
  const [cause, exits] = run.deal(`exits of ${worker}`, [['entity', 1], ...CAUSES.map((each) => [each, 2] as const)]);
  await change(fleet, { victims: [host], errors: [UNKNOWN, TIMEOUT], delay: RESTART }, async () => {
    const first = await end(fleet, host, worker, exits === 1 ? cause : 'operator');
    await run.world.sleep(RESTART);
    const last = exits === 1 ? first : await end(fleet, host, worker, cause);
    await sleepUntil(run, last + RESTART);
    const isPaused = exits === restarts && cause === 'entity';
    if (isPaused) run.note('a worker is paused');
    if (isPaused) await sleepUntil(run, first + restartPeriod - 50);
    if (!isPaused || run.world.now < first + restartPeriod)
      run.expect('whether a worker that has exited is paused', (await shardsOn(fleet, host, worker)) === 0, isPaused);
    const onMain = fleet.reports.active.values().some((node) => node === `${host.name}/main`);
    run.expect('whether entities run on the main thread beside a worker', onMain, false);
    if (isPaused) await run.world.sleep(RESTART);
    run.expect('whether a worker has shards again', (await shardsOn(fleet, host, worker)) > 0, true);
    await sleepUntil(run, last + restartPeriod - RESTART);
  });
}

/** The shards of the last worker move to the main thread only if no entity has ended it. */
async function lose(fleet: Fleet, host: Member, worker: Worker): Promise<void> {
  const { run } = fleet;
  const cause = run.deal('cause', CAUSES);
  const isOver = cause === 'entity' && host.workers.size === 1;
  const plan = { victims: [host], errors: [UNKNOWN, NODE_DOWN, TIMEOUT], delay: fleet.isCluster ? 2 * ROUND : RESTART };
  if (isOver) run.note('an entity ends the last worker');
  if (isOver && fleet.hosts.length === 1)
    return await change(fleet, plan, async () => {
      await end(fleet, host, worker, cause);
      await fleet.call(host, async ({ system }) => {
        const outcome = await outcomeOf(refOf(system, { type: 'Versioned', key: '' }).ask.where());
        run.expect('a call without a worker', outcome, NODE_DOWN);
        await system.addNode(worker);
      });
    });
  host.workers.delete(worker);
  if (isOver) host.state = 'broken';
  await change(fleet, plan, () => end(fleet, host, worker, cause));
  await add(fleet, host, worker);
}

export const WORKER_EVENTS: Readonly<Record<string, Event>> = {
  async 'a worker is removed'(fleet) {
    const { run, store } = fleet;
    const host = await withWorkers(fleet);
    const worker = run.pick('worker', [...host.workers]);
    const shards = await shardsOn(fleet, host, worker);
    const { hasLoans } = fleet;
    host.workers.delete(worker);
    await change(fleet, { victims: [host], removesWorker: true }, async () => {
      await fleet.call(host, ({ system }) => system.removeNode(worker, { timeout: 20_000 }));
      if (!hasLoans) expectBetween(run, 'the shards that a removal moves', store.claims.length, shards, shards + 1);
    });
    await add(fleet, host, worker);
  },

  async 'a worker exits'(fleet) {
    const host = await withWorkers(fleet);
    const worker = fleet.run.deal('exiting worker', host.configured);
    await (WORKERS[worker].restarts === 0 ? lose : crash)(fleet, host, worker);
  },

  async 'a host loses its store briefly'(fleet) {
    const { run, store } = fleet;
    const host = await oneOf(fleet, 1);
    const outage = run.deal('brief outage', ['errors', 'hangs', 'read-only']);
    const errors = outage === 'hangs' || fleet.isCluster ? [UNAVAILABLE, TIMEOUT] : [UNAVAILABLE];
    await change(
      fleet,
      { victims: [host], errors, delay: regains(fleet, host) && !fleet.hasLoans ? 2 * PROMPT : 2 * ROUND },
      async () => {
        store.outages.set(host.name, outage);
        await run.world.sleep(run.pick('length of the outage', [100, 2_000]));
        store.outages.clear();
      },
    );
  },

  /** As another system on the same store does. */
  async 'shards are claimed from outside'(fleet) {
    const { run, store } = fleet;
    const host = await oneOf(fleet, 1);
    const type = run.pick('type', host.types);
    const shards = SHARDS.filter((shard) => fleet.assignments[shard]?.owner === host.name);
    await change(fleet, { victims: [host], errors: [UNKNOWN] }, () =>
      fleet.call(host, async ({ system }) => {
        await store.tables.claim(shards);
        const { ask } = refOf(system, { type, key: fleet.newKey(type, shards) });
        expectAmong(run, 'a call to a shard that was taken', await outcomeOf(ask.read()), [UNKNOWN, 'ok']);
        await run.world.sleep(PROMPT);
        run.expect(
          'the shards that are claimed back',
          new Set(store.claims.map(({ shard }) => shard)).size,
          shards.length,
        );
        const { parts } = await system.health();
        run.expect('the health of the shards', parts.find((part) => part.type === 'shards')?.state, 'degraded');
      }),
    );
  },
};
