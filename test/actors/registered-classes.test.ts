import { createSystem, type RefOf, Refusal } from 'troupe';
import { KeyValueStore, plainFromBytes, plainToBytes, start } from 'troupe/raft';
import { expect, it } from 'vitest';
import { double, Price, Prices, Till, TooExpensive } from './fixtures/priced.ts';
import { SILENT } from './hosts.ts';

const options = { nodes: 1, logger: SILENT, handleSigterm: false };

it('instances reach a thread as spawn arguments, payloads and errors, also while it restarts', async () => {
  await using system = await createSystem(options);
  const till = await system.spawn(Till, new Price(1n), { node: 'n1' });
  expect((await till.ask.add(new Price(2n))).cents).toBe(3n);
  await expect(till.ask.add(new Price(101n))).rejects.toBeInstanceOf(TooExpensive);
  await expect(till.ask.add(new Price(-1n))).rejects.toBeInstanceOf(Refusal);
  await system.kill('n1');
  // This message arrives before the new thread has imported the module that registers the class.
  till.tell.add(new Price(10n));
  await system.whenUp('n1');
  expect((await till.ask.add(new Price(20n))).cents).toBe(31n);
  expect((await system.compute(double, new Price(4n))).cents).toBe(8n);
});

it('instances in an actor state survive a snapshot', async () => {
  await using first = await createSystem(options);
  await (await first.spawn(Till, new Price(1n), { node: 'n1', name: 'till' })).ask.add(new Price(2n));
  await using second = await createSystem({ ...options, restore: await first.snapshot() });
  const till = await second.whereis<RefOf<typeof Till>>('till');
  expect((await till?.ask.add(new Price(4n)))?.cents).toBe(7n);
});

it('instances can be stored, compared and snapshotted by a Raft group', async () => {
  await using system = await createSystem(options);
  await using handle = await start(system, { machine: Prices, nodes: ['n1'], storage: 'memory' });
  using store = new KeyValueStore(handle);
  await store.put('tea', new Price(5n));
  expect((await store.compareAndSet('tea', { value: new Price(6n) }, new Price(0n))).revision).toBeNull();
  await store.compareAndSet('tea', { value: new Price(5n) }, new Price(7n));
  const entry = await store.get('tea');
  expect(entry?.value).toBeInstanceOf(Price);
  expect(plainFromBytes(plainToBytes(entry))).toHaveProperty('value.cents', 7n);
});

it('options of the wrong type are rejected without being expanded', async () => {
  await using system = await createSystem({ logger: SILENT, handleSigterm: false });
  let doubling: unknown = [];
  for (let level = 0; level < 60; level++) doubling = [doubling, doubling];
  const bad = doubling as never;
  const spawn = (options: object) => system.spawn(Till, new Price(0n), options);
  const calls = [
    spawn({ node: bad }),
    spawn({ backoff: { min: bad } }),
    spawn({ restart: 'x'.repeat(1e6) }),
    system.kill(bad),
  ];
  const reason = { code: 'TROUPE_OPTION_INVALID', message: expect.stringMatching(/^.{30,400}$/) };
  expect(await Promise.allSettled(calls)).toMatchObject(calls.map(() => ({ reason })));
});

it('a Raft group rejects a deep command or a huge query with a short message', async () => {
  await using system = await createSystem({ logger: SILENT, handleSigterm: false });
  await using handle = await start(system, { machine: Prices, nodes: ['main'], storage: 'memory' });
  let deep: unknown = 1;
  for (let level = 0; level < 100_000; level++) deep = { deep };
  const message = expect.stringMatching(/^.{50,400}$/);
  await expect(handle.propose(deep as never)).rejects.toMatchObject({ code: 'TROUPE_RAFT_COMMAND_MALFORMED', message });
  await expect(handle.read('x'.repeat(65 << 20) as never)).rejects.toMatchObject({
    code: 'TROUPE_VALUE_REFUSED',
    message,
  });
});
