/** `system.health` and `system.services`, apart from what each service reports. */
import { createSystem, type Health } from 'troupe';
import * as entity from 'troupe/entity';
import { testSystem } from 'troupe/testkit';
import { expect, it } from 'vitest';
import { until } from '../../until.ts';
import { gate, Worker } from './fixtures/worker.ts';

const problemsOf = ({ parts }: Health) => parts.filter(({ state }) => state !== 'ok');
/** A loaded machine must not make a node look unresponsive. */
const PATIENT = { timeout: 20_000 };

const Slow = entity.defineEntity(import.meta, 'Slow', {
  init: () => ({}),
  on: { wait: (_state, _none: undefined, ctx) => new Promise((end) => ctx.signal.addEventListener('abort', end)) },
});

it('reports stuck handlers of actors and entities, but not a waiting stream, and stays ready', async () => {
  await using system = testSystem();
  await entity.start(system, { entities: [Slow], storage: 'memory' });
  (await system.spawn(Worker, undefined, { name: 'napper' })).tell.nap(20_000);
  const stream = (await system.spawn(Worker)).stream.wait(20_000, { idle: 30_000 });
  const item = stream[Symbol.asyncIterator]().next();
  const waiting = system.entity(Slow, 'k').ask.wait(undefined, { timeout: 20_000 });
  waiting.catch(() => {});
  await system.advance(9_000);
  expect((await system.health()).isHealthy).toBe(true);
  expect(problemsOf(await system.health({ stuckAfter: 5_000 }))).toHaveLength(2);
  await system.advance(2_000);
  const health = await system.health();
  expect(health).toMatchObject({ isLive: true, isReady: true, isHealthy: false });
  expect(problemsOf(health).map(({ reason }) => reason)).toEqual([
    expect.stringMatching(/^The handler 'nap' of .*napper.* has been running for 11000 ms\.$/),
    expect.stringMatching(/^The handler 'wait' of .*Slow.*k.* has been running for 11000 ms\.$/),
  ]);
  expect(JSON.parse(JSON.stringify(health))).toEqual(health);
  await system.advance(10_000);
  await item;
  expect(problemsOf(await system.health())).toEqual([]);
});

it('is live but not ready during a drain, and not live afterwards', async () => {
  const system = testSystem();
  (await system.spawn(Worker)).tell.nap(500);
  const before = system.health();
  const drained = system.drain();
  for (const health of await Promise.all([before, system.health()]))
    expect(health).toMatchObject({ isLive: true, isReady: false, parts: [{ reason: 'The system is draining.' }] });
  await drained;
  expect(await system.health()).toMatchObject({ isLive: false, isReady: false });
  expect(await system.services()).toEqual([]);
});

it('is not live after the restart limit is exceeded', async () => {
  await using system = testSystem({ supervision: { intensity: 0 } });
  (await system.spawn(Worker)).tell.fail();
  await system.whenEnded;
  expect(await system.health()).toMatchObject({ isLive: false, parts: [{ reason: expect.stringContaining('limit') }] });
});

it('answers while a store hangs, and sends it one read', async () => {
  await using system = testSystem();
  const inner = await entity.openEntityStore(system, 'memory');
  let reads = 0;
  const methods = (['claim', 'load', 'save', 'due', 'keys', 'close'] as const).map((name) => [
    name,
    inner[name].bind(inner),
  ]);
  const storage = { ...Object.fromEntries(methods), epochs: () => new Promise(() => reads++) };
  await entity.start(system, { entities: [Slow], storage });
  for (let probe = 0; probe < 2; probe++) {
    const [health] = await Promise.all([system.health(), system.advance(1_000)]);
    expect(problemsOf(health)).toMatchObject([
      { type: 'store', state: 'not-ready', reason: expect.stringContaining('did not answer') },
    ]);
  }
  expect(reads).toBe(1);
});

it('follows worker nodes that host a service, block, are removed and stay down', async () => {
  const nodes = [{ name: 'n1', hangTimeout: false, restarts: 0 }, 'n2'] as const;
  await using system = await createSystem({ nodes, logLevel: 'fatal' });
  const worker = await system.spawn(Worker, undefined, { node: 'n1', restart: 'temporary' });
  await worker.ask.startStore(undefined, PATIENT);
  const [service] = await system.services(PATIENT);
  expect(service).toMatchObject({ kind: 'raft', name: 'Store', node: 'n1' });
  expect(await service?.status(PATIENT)).toEqual(new Map([['a', expect.objectContaining({ self: 'a' })]]));
  await system.removeNode('n2');
  await until(async () => (await system.health(PATIENT)).isHealthy, 'a leader');

  worker.tell.block();
  await until(async () => !(await system.health({ timeout: 100 })).isReady, 'the blocked node');
  await expect(service?.status({ timeout: 50 })).rejects.toMatchObject({ code: 'TROUPE_ASK_TIMEOUT' });
  expect(problemsOf(await system.health(PATIENT))).toMatchObject([{ type: 'node', name: 'n1', state: 'not-ready' }]);
  Atomics.store(gate, 0, 1);
  Atomics.notify(gate, 0);
  await until(async () => (await system.health(PATIENT)).isHealthy, 'the unblocked node');

  await system.stop(worker);
  await expect(service?.status(PATIENT)).rejects.toMatchObject({ code: 'TROUPE_STOPPED' });
  await system.kill('n1');
  await until(async () => !(await system.health(PATIENT)).isLive, 'the lost node');
  expect(problemsOf(await system.health(PATIENT))).toMatchObject([
    { name: 'n1', reason: expect.stringContaining('permanently') },
  ]);
});

it('rejects invalid options', async () => {
  await using system = testSystem();
  for (const options of [
    null,
    { timeout: 0 },
    { timeout: Infinity },
    { timeout: '1' },
    { stuckAfter: NaN },
    { deep: 1 },
  ])
    await expect(system.health(options as never)).rejects.toMatchObject({ code: 'TROUPE_OPTION_INVALID' });
  await expect(system.services({ timeout: -1 })).rejects.toMatchObject({ code: 'TROUPE_OPTION_INVALID' });
});
