/** What happens to the processes of a cluster. */
import { Change } from './change.ts';
import {
  expectBetween,
  expectWithin,
  failureOf,
  outcomeOf,
  PROMPT,
  sleepUntil,
  TIMEOUT,
  UNAVAILABLE,
  UNKNOWN,
} from './checks.ts';
import { Job } from './definitions.ts';
import { EVICT_AFTER, type Fleet, type Member, refOf, type Target } from './fleet.ts';
import { change, type Event, join, oneOf, problemsOf, ROUND, stop } from './operator.ts';
import { WatchedStore } from './store.ts';

/** A generous bound for the time in which a host gives up a store that fails, in ticks. */
const STORE_TIMEOUT = 6_000;
const ABSENCE = 3 * EVICT_AFTER;

async function clientOf(fleet: Fleet): Promise<Member> {
  return fleet.all.find(({ role }) => role === 'client') ?? (await join(fleet, { role: 'client' }));
}

/** Makes calls from a host until shortly before its absence ends. */
function keepReading(fleet: Fleet, host: Member, targets: readonly Target[]): Promise<void> {
  const { world } = fleet.run;
  return fleet.call(host, async ({ system }) => {
    for (const end = world.now + ABSENCE - ROUND; world.now < end; await world.sleep(PROMPT))
      await Promise.allSettled(targets.map((each) => refOf(system, each).ask.read(undefined, { timeout: PROMPT })));
  });
}

/** The others take the shards of a host that is out of contact, and give them back. */
async function lapse(fleet: Fleet, host: Member, begin: () => void): Promise<void> {
  const { run } = fleet;
  const errors = [UNKNOWN, TIMEOUT];
  const hasJetStream = run.deal('JetStream', [true, false]);
  let end = 0;
  host.state = 'absent';
  await change(fleet, { victims: [host], errors, delay: EVICT_AFTER + 2 * ROUND }, () => {
    run.world.broker.setJetStream(hasJetStream);
    end = run.world.now + ABSENCE;
    begin();
  });
  host.state = 'up';
  await new Change(fleet, { victims: [host], errors, delay: 3 * ROUND, isRacy: true }).apply([], async () => {
    run.world.broker.setJetStream(true);
    await sleepUntil(run, end + ROUND);
  });
}

export const CLUSTER_EVENTS: Readonly<Record<string, Event>> = {
  'a host is added': (fleet) => join(fleet),

  'a host is removed': async (fleet) => await stop(fleet, await oneOf(fleet, 2)),

  async 'a host is killed'(fleet) {
    const host = await oneOf(fleet, 2);
    fleet.members.delete(host.name);
    await change(fleet, { victims: [host], errors: [UNKNOWN], delay: ROUND }, () =>
      fleet.run.world.kill(host.name, { powerLoss: true }),
    );
  },

  /** No failed call shows the others that their routes are out of date. */
  async 'a host of an idle cluster is killed'(fleet) {
    const host = await oneOf(fleet, 2);
    fleet.members.delete(host.name);
    await new Change(fleet, { victims: [host], errors: [], delay: 2 * ROUND }).apply([], () =>
      fleet.run.world.kill(host.name, { powerLoss: true }),
    );
  },

  async 'a host closes its service and starts it again'(fleet) {
    const { run, store } = fleet;
    const host = await oneOf(fleet, 2);
    host.state = 'absent';
    await change(fleet, { isRacy: host.needs.size > 0 }, () => fleet.call(host, ({ service }) => service.close()));
    // The others may lend types to this start before it fails.
    await new Change(fleet, { errors: [], isRacy: true, delay: ROUND }).apply([], () =>
      fleet.call(host, async ({ open }) => {
        const other = new WatchedStore(run);
        run.expect('a start on another store', await outcomeOf(open(other)), 'TROUPE_STORAGE_OWNER');
        run.expect('the use of that store', [other.claims, other.links.get(host.name)], [[], 0]);
      }),
    );
    Object.assign(host, { state: 'up', startedAt: run.nextId() }).needs.clear();
    await change(fleet, { joining: [host] }, () =>
      fleet.call(host, async (instance) => (instance.service = await instance.open())),
    );
    run.expect('the proofs that starts have left', await store.tables.keys('#proof', undefined, 1), []);
  },

  async 'a host loses its store'(fleet) {
    const { run, store } = fleet;
    const host = await oneOf(fleet, 2);
    const outage = run.deal('outage', ['errors', 'hangs', 'read-only']);
    host.state = 'broken';
    await change(
      fleet,
      { victims: [host], errors: [UNAVAILABLE, UNKNOWN, TIMEOUT], delay: STORE_TIMEOUT + ROUND },
      async () => {
        store.outages.set(host.name, outage);
        // Only a request shows the loss.
        for (;;) {
          const target = { type: run.pick('type', host.types), key: `k${run.nextId()}` };
          if (fleet.serverOf(target) === host.name)
            return await fleet.call(host, ({ system }) => void outcomeOf(refOf(system, target).ask.note(0)));
        }
      },
    );
    // The calls to the types that only it lists wait for it.
    const type = host.types.find((each) => !fleet.layout.best.has(each));
    const waiting =
      type &&
      fleet.call(fleet.hosts[0] as Member, ({ system }) => {
        const { ask } = refOf(system, { type, key: fleet.newKey(type) });
        return Promise.all([PROMPT, Infinity].map((timeout) => outcomeOf(ask.read(undefined, { timeout }))));
      });
    if (waiting) await run.world.sleep(3 * PROMPT);
    host.state = 'up';
    await change(fleet, { joining: [host], delay: ROUND, endsFault: true }, () => store.outages.clear());
    if (waiting) run.expect('the calls that wait for a host without its store', await waiting, [TIMEOUT, 'ok']);
  },

  async 'a host hangs'(fleet) {
    const host = await oneOf(fleet, 2);
    await lapse(fleet, host, () => fleet.run.world.pause(host.name, ABSENCE));
  },

  async 'a host is cut off'(fleet) {
    const { run } = fleet;
    const host = await oneOf(fleet, 3);
    const owned = fleet.assignments.flatMap(({ owner }, shard) => (owner === host.name ? [shard] : []));
    const target = { type: 'Versioned', key: fleet.newKey('Versioned', owned) } as const;
    await lapse(fleet, host, () => {
      run.world.partition([host.name], ABSENCE);
      // The store fences its own calls, after which it must not claim the shard back.
      void keepReading(fleet, host, [target]);
    });
  },

  /** Two processes can then claim the same shard. */
  async 'a host leaves while another joins'(fleet) {
    const { run, members } = fleet;
    const host = await oneOf(fleet, 2);
    const [victims, joining] = [fleet.all, fleet.add()];
    members.delete(host.name);
    await change(
      fleet,
      { victims, joining: [joining], errors: [UNKNOWN, TIMEOUT], delay: 2 * ROUND, isRacy: true },
      async () => {
        const started = run.world.start(joining.name);
        await run.world.sleep(run.choose('overlap', 120));
        await Promise.all([run.halt([host.name]), started]);
      },
    );
  },

  /** Each half takes the shards of the other, but does not fight for them. */
  async 'two hosts are split'(fleet) {
    const { run, store } = fleet;
    const host = await oneOf(fleet, 2);
    while (fleet.hosts.length > 2) await stop(fleet, fleet.hosts.find((each) => each !== host) as Member);
    const targets = run.several(4, () => ({ type: 'Versioned', key: fleet.newKey('Versioned') }) as const);
    await new Change(fleet, { errors: [], delay: 3 * ROUND, isRacy: true }).apply([], async () => {
      run.world.broker.setJetStream(false);
      run.world.partition([host.name], ABSENCE);
      await Promise.all(fleet.hosts.map((each) => keepReading(fleet, each, targets)));
      const counts = [...Map.groupBy(store.claims, ({ shard }) => shard).values()].map(({ length }) => length);
      expectBetween(run, 'the most claims of a shard during a split', Math.max(...counts), 1, 3);
      await run.world.sleep(2 * ROUND);
      run.world.broker.setJetStream(true);
    });
  },

  async 'the store is down'(fleet) {
    const { run, store } = fleet;
    await oneOf(fleet, 2);
    await change(
      fleet,
      { victims: fleet.all, errors: [UNAVAILABLE, UNKNOWN, TIMEOUT], delay: 2 * ROUND, isRacy: true },
      async () => {
        for (const { name } of fleet.all) store.outages.set(name, 'errors');
        await run.world.sleep(STORE_TIMEOUT);
        store.outages.clear();
      },
    );
  },

  /** No shard moves. */
  async 'a host or the broker is away briefly'(fleet) {
    const { run, store } = fleet;
    const { world } = run;
    const host = await oneOf(fleet, 2);
    await change(fleet, { victims: fleet.all, errors: [UNKNOWN, TIMEOUT], delay: 2 * ROUND }, async () => {
      if (run.oneIn(2, 'broker')) world.broker.stop();
      else world.pause(host.name, ROUND);
      await world.sleep(ROUND);
      world.broker.start();
      run.expect('the claims during a brief absence', store.claims, []);
    });
  },

  /** Steps finish, and the calls of a client wait for the next host. */
  async 'all hosts stop together'(fleet) {
    const { run, reports, store } = fleet;
    const client = await clientOf(fleet);
    const ids = fleet.hasWorkflows ? run.several(4, () => run.nextId()) : [];
    await fleet.call(client, ({ service }) =>
      Promise.all(ids.map((id) => service.workflows?.begin(Job, { id, ticks: 1_800 }, { id: `${id}` }))),
    );
    await expectWithin(run, PROMPT, 'the steps start', () => ids.every((id) => reports.starts.has(id)));
    await Promise.all(fleet.hosts.map(({ name }) => fleet.members.delete(name) && run.world.stop(name)));
    fleet.assignments = [];
    store.claims.length = fleet.logs.length = 0;
    reports.reasons.clear();
    await run.world.sleep(PROMPT);
    const target = { type: 'Versioned', key: fleet.newKey('Versioned') } as const;
    await fleet.call(client, async ({ system }) => {
      const since = run.world.now;
      const error = await refOf(system, target)
        .ask.note(0, { timeout: PROMPT })
        .catch((thrown: Error) => thrown);
      run.expect(
        'a call without a host',
        [failureOf(error), /role 'host'/.test(`${error}`)],
        [`${TIMEOUT} timeout`, true],
      );
      expectBetween(run, 'its duration', run.world.now - since, PROMPT, 2 * PROMPT);
      run.expect('the problems without a host', await problemsOf(system), ['shards']);
      run.expect('the warnings without a host', fleet.countLogs(/Calls are waiting/), 1);
    });
    const waiting = fleet.call(client, ({ system }) => refOf(system, target).ask.read().catch(failureOf));
    await join(fleet);
    run.expect('a call that has waited for a host', await waiting, []);
    for (const id of ids) {
      await fleet.call(client, ({ service }) => service.workflows?.result(Job, `${id}`, { timeout: PROMPT }));
      run.expect('the starts of a step', reports.starts.get(id)?.length, 1);
    }
  },

  /** The processes stop asking each other, so the next change depends on notifications. */
  async 'nothing happens'(fleet) {
    const { run, store } = fleet;
    await clientOf(fleet);
    await run.world.sleep(2 * ROUND);
    const { requests } = store;
    await run.world.sleep(2 * ROUND);
    expectBetween(run, 'the requests to the store of an idle cluster', store.requests - requests, 0, 20);
    for (const member of fleet.all)
      run.expect('the problems of an idle process', await fleet.call(member, ({ system }) => problemsOf(system)), []);
  },
};
