/** Each metric of a service moves to the right value. Time is virtual, so durations are exact. */
import { spawnSync } from 'node:child_process';
import { readdir, readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { MeterProvider, MetricReader } from '@opentelemetry/sdk-metrics';
import { createSystem, defineActor } from 'troupe';
import * as cache from 'troupe/cache';
import * as dht from 'troupe/dht';
import * as entity from 'troupe/entity';
import * as lock from 'troupe/lock';
import * as raft from 'troupe/raft';
import * as saga from 'troupe/saga';
import { instrument, type TelemetryOptions } from 'troupe/telemetry';
import { testSystem } from 'troupe/testkit';
import { describe, expect, it } from 'vitest';
import { testDirectory } from '../directories.ts';
import { newDisk } from '../entity/fixtures/kit.ts';
import { onNodes } from '../services/fixtures/scenarios.ts';
import { type Any, RaftStore, SUBJECTS, type Subject } from '../services/fixtures/subjects.ts';
import { scrape } from './fixtures/scrape.ts';

const THREE = { nodes: { a: 'main', b: 'main', c: 'main' }, storage: 'memory' } as const;

async function instrumented(options?: TelemetryOptions) {
  const system = testSystem();
  const telemetry = await instrument(system, options);
  /** Advances the clock until the promise settles. */
  async function run<T>(promise: Promise<T>): Promise<T> {
    let isSettled = false;
    void Promise.allSettled([promise]).then(() => (isSettled = true));
    for (await system.settle(); !isSettled;) await system.advance(5);
    return await promise;
  }
  /** Returns the series of one service, without the prefix and the labels that they share. */
  async function read(kind: string, name: string): Promise<Record<string, number>> {
    const shared = `node="main",kind="${kind}",name="${name}"`;
    const all = Object.entries(await run(scrape(telemetry))).filter(([series]) => series.includes(shared));
    const shorten = (series: string) => series.slice(7).replace(shared, '').replace('{,', '{').replace('{}', '');
    return Object.fromEntries(all.map(([series, value]) => [shorten(series), value]));
  }
  const stop = async (actor: string) => await run(system.stop((await system.whereis(actor)) as Any));
  return { system, telemetry, run, read, stop, [Symbol.asyncDispose]: () => system[Symbol.asyncDispose]() };
}

describe.each(['raft', 'paxos', 'pbft'])('a %s group', (kind) => {
  it('counts commits and leader changes, and loses members', async () => {
    await using rig = await instrumented();
    const subject = SUBJECTS[kind] as Subject;
    const size = subject.members ?? 3;
    const handle = await rig.run(subject.start(rig.system, { name: 'g', storage: 'memory', ...onNodes(subject) }));
    for (const number of [1, 2]) await rig.run(subject.write(handle, number));
    await rig.system.advance(500);
    expect(await rig.read(kind, 'g')).toMatchObject({
      group_members: size,
      group_members_available: size,
      group_has_majority: 1,
      group_has_leader: 1,
      group_leader_changes_total: 0,
      commit_duration_seconds_count: 2,
      'replication_lag{member="b"}': 0,
    });

    const before = (await rig.read(kind, 'g'))['commit_duration_seconds_sum'] as number;
    const former = handle.leader;
    await rig.stop(`g/${former}`);
    const begin = rig.system.now;
    const end = await rig.run(subject.write(handle, 3).then(() => rig.system.now));
    const after = await rig.read(kind, 'g');
    expect(after).toMatchObject({ group_members_available: size - 1, group_leader_changes_total: 1 });
    // The latency includes the failover.
    expect(1_000 * ((after['commit_duration_seconds_sum'] as number) - before)).toBeCloseTo(end - begin);

    await rig.stop(`g/${handle.leader}`);
    expect(await rig.read(kind, 'g')).toMatchObject({ group_has_majority: 0, group_has_leader: 0 });
    expect(await rig.run(scrape(rig.telemetry))).toMatchObject({
      'troupe_health_live{node="main"}': 1,
      'troupe_health_ready{node="main"}': 0,
      [`troupe_health_part_ok{node="main",type="group",kind="${kind}",name="g"}`]: 0,
    });
  });
});

it('the lag of a stopped Raft member grows with each entry', async () => {
  await using rig = await instrumented();
  const handle = await rig.run(raft.start(rig.system, { machine: RaftStore, name: 'g', ...THREE }));
  const put = () => rig.run(handle.propose({ kind: 'put', key: 'k', value: 1 }));
  await put();
  const member = handle.nodes.find((id) => id !== handle.leader) as Any;
  await rig.stop(`g/${member}`);
  for (let count = 0; count < 5; count++) await put();
  expect(await rig.read('raft', 'g')).toMatchObject({ [`replication_lag{member="${member}"}`]: 5 });
});

it("a user's service counts its members and its writes, but not its reads", async () => {
  await using rig = await instrumented();
  const subject = SUBJECTS['own protocol'] as Subject;
  const handle = await rig.run(subject.start(rig.system, { name: 'g', ...THREE }));
  await rig.run(subject.write(handle, 1));
  await rig.run(subject.holds(handle, 1));
  expect(await rig.read('Register', 'g')).toMatchObject({
    group_members_available: 3,
    commit_duration_seconds_count: 1,
  });
});

const Alarm = entity.defineEntity(import.meta, 'Alarm', {
  init: () => ({}),
  on: {
    set: (_state, delay: number, ctx) => ctx.remind('ring', delay),
    ring() {},
    nap: (_state, milliseconds: number, ctx) => ctx.sleep(milliseconds),
    fail() {
      throw new Error('failed');
    },
  },
});

it('entities report activations, handlers and late reminders by definition', async () => {
  await using rig = await instrumented();
  const { system } = rig;
  await rig.run(entity.start(system, { entities: [Alarm], storage: 'memory' }));
  const read = () => rig.read('entity', 'entities');
  expect(await read()).toMatchObject({ 'entity_active{definition="Alarm"}': 0, entity_shards_unowned: 0 });
  await rig.run(
    system
      .entity(Alarm, 'other')
      .ask.fail()
      .catch(() => {}),
  );
  await rig.run(system.entity(Alarm, 'k').ask.set(1_000));
  expect(await read()).toMatchObject({ commit_duration_seconds_count: 1 });
  const napping = system.entity(Alarm, 'k').ask.nap(14_000, { timeout: 20_000 });
  await system.advance(11_000);
  expect(await read()).toMatchObject({ 'entity_active{definition="Alarm"}': 2 });
  expect(await scrape(rig.telemetry)).toMatchObject({
    'troupe_handlers_stuck{node="main",kind="entity"}': 1,
    'troupe_handlers_stuck{node="main",kind="actor"}': 0,
    'troupe_handler_errors_total{node="main",definition="Alarm",handler="fail"}': 1,
  });
  await system.advance(4_000);
  await napping;
  expect(await read()).toMatchObject({
    'entity_reminder_delay_seconds_sum{definition="Alarm"}': 13,
    'entity_reminder_delay_seconds_bucket{definition="Alarm",le="10"}': 0,
    'entity_reminder_delay_seconds_bucket{definition="Alarm",le="30"}': 1,
  });
  expect(await scrape(rig.telemetry)).toMatchObject({
    'troupe_handler_duration_seconds_sum{node="main",definition="Alarm",handler="nap"}': 14,
  });
});

it('a reminder is overdue until its effect is saved', async () => {
  await using rig = await instrumented();
  const disk = await newDisk();
  await rig.run(entity.start(rig.system, { entities: [Alarm], storage: disk }));
  await rig.run(rig.system.entity(Alarm, 'k').ask.set(1_000));
  const overdue = async () => (await rig.read('entity', 'entities'))['entity_reminder_overdue_seconds'];
  expect(await overdue()).toBe(0);
  const release = disk.hold();
  await rig.system.advance(4_000);
  expect(await overdue()).toBe(3);
  release();
  await rig.system.settle();
  expect(await overdue()).toBe(0);
});

it('a store reports the size of its files', async () => {
  const directory = testDirectory();
  await using system = await createSystem();
  await using telemetry = await instrument(system);
  await using _entities = await entity.start(system, { entities: [Alarm], storage: { directory } });
  const entries = await readdir(directory, { recursive: true, withFileTypes: true });
  let bytes = 0;
  for (const entry of entries) if (entry.isFile()) bytes += (await stat(join(entry.parentPath, entry.name))).size;
  expect(bytes).toBeGreaterThan(0);
  // A checkpoint may grow a file meanwhile.
  const size = (await scrape(telemetry))['troupe_store_size_bytes{node="main",kind="entity",name="entities"}'];
  expect((size as number) / bytes).toBeCloseTo(1, 0);
});

const fail = (): never => {
  throw new Error('failed');
};
const once = { retry: { attempts: 1 } };
const Order = saga.defineSaga(
  import.meta,
  'Order',
  saga
    .steps<boolean>()
    .step('pay', { action() {}, compensate: fail, compensationRetry: { attempts: 1 } })
    .step('ship', { action: ({ data }) => data || fail(), ...once }),
);

it('sagas report those that are parked, until they are resolved', async () => {
  await using rig = await instrumented();
  const orders = await rig.run(saga.start(rig.system, { saga: Order, storage: 'memory' }));
  await rig.run(orders.run(true));
  await rig.run(orders.run(false, { id: 'parked' }));
  expect(await rig.read('saga', 'Order')).toMatchObject({
    saga_parked: 1,
    saga_set_aside: 0,
    'saga_stored{status="completed"}': 1,
    'saga_events_total{event="started"}': 2,
    'saga_step_attempts_total{step="ship",phase="action"}': 2,
    'saga_step_failures_total{step="ship",phase="action"}': 1,
    'saga_step_failures_total{step="pay",phase="compensation"}': 1,
  });
  await rig.run(orders.resolve('parked', 'pay'));
  expect(await rig.read('saga', 'Order')).toMatchObject({ saga_parked: 0, 'saga_stored{status="compensated"}': 1 });
});

it('locks report their waits and losses, over all handles', async () => {
  await using rig = await instrumented();
  const locks = await rig.run(lock.start(rig.system));
  const held = await rig.run(locks.lock('k'));
  const granted = 'lock_wait_duration_seconds_sum{outcome="granted"}';
  const before = (await rig.read('lock', 'locks'))[granted] as number;
  const other = await rig.run(lock.attach(rig.system));
  const timingOut = other.lock('k', { timeout: 700 }).catch(() => {});
  const waiting = other.lock('k', { ttl: 5_000, autoRenew: false });
  await rig.system.advance(500);
  expect(await rig.read('lock', 'locks')).toMatchObject({ lock_waiting: 2, lock_lost_total: 0 });
  await rig.system.advance(1_500);
  await rig.run(Promise.all([held.unlock(), waiting, timingOut]));
  await rig.system.advance(6_000);
  await rig.run(other.close());
  const after = await rig.read('lock', 'locks');
  expect(after).toMatchObject({
    lock_waiting: 0,
    lock_lost_total: 1,
    'lock_wait_duration_seconds_sum{outcome="denied"}': 0.7,
  });
  expect((after[granted] as number) - before).toBeCloseTo(2, 1);
});

class OnDemand extends MetricReader {
  protected async onShutdown(): Promise<void> {}
  protected async onForceFlush(): Promise<void> {}
}

it('a cache reports hits, misses and evictions, to OpenTelemetry too', async () => {
  const reader = new OnDemand();
  await using rig = await instrumented({ meterProvider: new MeterProvider({ readers: [reader] }) });
  const handle = await rig.run(cache.start(rig.system, { nodes: { a: 'main' }, maxEntries: 1 }));
  for (const key of ['old', 'new']) await rig.run(handle.set(key, 1));
  for (const key of ['new', 'new', 'old']) await rig.run(handle.get(key));
  expect(await rig.read('cache', 'cache')).toMatchObject({
    'cache_hits_total{member="a"}': 2,
    'cache_misses_total{member="a"}': 1,
    'cache_evictions_total{member="a"}': 1,
    'cache_entries{member="a"}': 1,
    'cache_size_bytes{member="a"}': (await rig.run(handle.stats())).bytes,
  });
  const metrics = (await reader.collect()).resourceMetrics.scopeMetrics[0]?.metrics ?? [];
  const find = (name: string) => metrics.find(({ descriptor }) => descriptor.name === name);
  const attributes = { node: 'main', kind: 'cache', name: 'cache', member: 'a' };
  expect(find('troupe.cache.hits')?.dataPoints).toMatchObject([{ value: 2, attributes }]);
  expect(find('troupe.cache.size')?.descriptor.unit).toBe('By');
});

it('a DHT reports the keys of each member', async () => {
  await using rig = await instrumented();
  const store = await rig.run(dht.start(rig.system, THREE));
  for (const key of ['x', 'y']) await rig.run(store.put(key, 1, { w: 3 }));
  expect(await rig.read('dht', 'dht')).toMatchObject({
    'dht_keys{member="c"}': 2,
    'dht_hints{member="c"}': 0,
    'dht_lost_partitions{member="c"}': 0,
    group_members_available: 3,
  });
});

const LONG = 'x'.repeat(300);
const ODD_NAMES = ['a"b\\c\nd', `${LONG}1`, `${LONG}2`, 'lone \ud800', 'lone \ud801'];
const handlers = Object.fromEntries([...ODD_NAMES, ...Array(1_000).keys()].map((name) => [name, () => {}]));
const Wide = defineActor(import.meta, 'Wide', { init: () => ({}), on: handlers });

it('label values stay distinct and short, and their number is bounded', async () => {
  await using rig = await instrumented();
  const wide: Any = await rig.system.spawn(Wide);
  const errorSeries = async () => {
    const text = Buffer.from(await rig.telemetry.prometheus()).toString();
    return text.split('\n').filter((line) => line.startsWith('troupe_handler_errors_total'));
  };
  for (const name of ODD_NAMES) await wide.ask[name]();
  expect(new Set(await errorSeries()).size).toBe(ODD_NAMES.length);
  expect((await errorSeries()).join()).not.toContain(LONG);
  const truncated = 'troupe_metrics_truncated{node="main",metric="troupe.handler.errors"}';
  expect(await scrape(rig.telemetry)).not.toHaveProperty([truncated]);
  await Promise.all([...Array(1_000).keys()].map((name) => wide.ask[name]()));
  expect(await errorSeries()).toHaveLength(1_000);
  expect((await scrape(rig.telemetry))[truncated]).toBe(1);
});

const promtool = (args: string[], input = '') => spawnSync('promtool', args, { input, encoding: 'utf8' });
const example = (name: string): string => fileURLToPath(new URL(`../../examples/monitoring/${name}`, import.meta.url));

it('the example alerts use only metrics that exist, and each has a test', async () => {
  await using rig = await instrumented();
  const [rules, tests] = [
    await readFile(example('alerts.yml'), 'utf8'),
    await readFile(example('alerts.test.yml'), 'utf8'),
  ];
  const text = await rig.telemetry.prometheus();
  for (const [name] of rules.matchAll(/troupe_\w+/g))
    expect(text).toContain(`# TYPE ${name.replace(/_(bucket|count)$/, '')} `);
  expect(tests.match(/(?<=- name: )\w+/g)).toEqual(rules.match(/(?<=- alert: )\w+/g));
});

describe.skipIf(promtool(['--version']).status !== 0)('promtool (needs promtool)', () => {
  it('accepts the example alerts, and their tests pass', () => {
    expect(promtool(['check', 'rules', example('alerts.yml')])).toMatchObject({ status: 0 });
    expect(promtool(['test', 'rules', example('alerts.test.yml')])).toMatchObject({ status: 0 });
  });

  it('accepts the metrics of all services', async () => {
    await using rig = await instrumented();
    for (const [id, subject] of Object.entries(SUBJECTS).filter(([, { isUnplaced }]) => !isUnplaced)) {
      const handle = await rig.run(
        subject.start(rig.system, { name: id.replace(' ', '-'), storage: 'memory', ...onNodes(subject) }),
      );
      await rig.run(subject.write(handle, 1, undefined, rig.system));
    }
    await rig.run(raft.start(rig.system, { machine: RaftStore, name: 'a"b\\c', ...THREE }));
    const wide: Any = await rig.system.spawn(Wide);
    for (const name of ODD_NAMES) await wide.ask[name]();
    const text = await rig.run(rig.telemetry.prometheus());
    expect(text).toContain('troupe_group_members{node="main",kind="raft",name="a\\"b\\\\c"} 3\n');
    expect(promtool(['check', 'metrics'], text)).toMatchObject({ status: 0, stdout: '', stderr: '' });
  });
});
