/** A value whose class's `decode` function throws is lost alone, wherever its receiver runs. */

import { fork } from 'node:child_process';
import { once } from 'node:events';
import { type CreateOptions, createSystem, type RefOf, type System } from 'troupe';
import { nats } from 'troupe/nats';
import { hasNatsServer, startNats } from 'troupe/nats/testing';
import { expect, it } from 'vitest';
import { first } from '../cluster/fixtures/systems.ts';
import { simulateActors } from '../simulate.ts';
import { until } from '../until.ts';
import { Desk, orderOf, orders, Price, Watcher } from './fixtures/fragile.ts';

const OPTIONS = { askTimeout: 50_000, logLevel: 'fatal', handleSigterm: false } as const;
const IDS = Array.from({ length: 40 }, (_, id) => id);
const VALID = IDS.filter((id) => id % 10 !== 0);

/** Within a node, the sender's call makes the copy. Otherwise the receiver decodes it. */
function expectUndecodable(error: unknown): void {
  expect(error).toMatchObject({ code: expect.stringMatching(/FRAME_MALFORMED|VALUE_REFUSED/) });
  expect(error).toMatchObject({ cause: { message: 'Invalid price.' } });
}

async function checkMessages(system: System, desk: RefOf<typeof Desk>, failsAt: Price['failsAt']): Promise<void> {
  const sendAll = async (send: (id: number) => unknown): Promise<number[]> => {
    const outcomes = await Promise.allSettled(IDS.map((id) => Promise.try(send, id)));
    for (const outcome of outcomes) if (outcome.status === 'rejected') expectUndecodable(outcome.reason);
    return IDS.filter((id) => outcomes[id]?.status === 'fulfilled');
  };
  await sendAll((id) => desk.tell.place(orderOf('tell', id, 'anywhere')));
  expect(await desk.ask.taken()).toEqual(VALID);
  expect(await sendAll((id) => desk.ask.place(orderOf('ask', id, 'anywhere')))).toEqual(VALID);
  expect(await desk.ask.taken()).toEqual(VALID);
  await sendAll((id) => system.publish(orders, orderOf('topic', id, failsAt)));
  const published: number[] = [];
  while (!published.includes(39)) published.push(...(await desk.ask.taken()));
  expect(published).toEqual(VALID);
  expect(await sendAll((id) => desk.ask.order(id))).toEqual(VALID);
  const items: number[] = [];
  expectUndecodable(await Array.fromAsync(desk.stream.orders(), ({ id }) => items.push(id)).catch((error) => error));
  expect(items).toEqual([8, 9]);
}

async function checkDown(system: System, desk: RefOf<typeof Desk>): Promise<void> {
  const watcher = await system.spawn(Watcher, undefined, { node: 'main' });
  await watcher.ask.watch(desk as never);
  desk.tell.crash();
  await until(async () => (await watcher.ask.downs()) === 1);
}

it('fails only that message within a node', async () => {
  await using system = await createSystem({ ...OPTIONS, nodes: 'inline' });
  await checkMessages(system, await system.spawn(Desk), 'anywhere');
});

it.each<CreateOptions>([{ nodes: 1 }, { nodes: [{ name: 'n1', redeliver: 'begun' }] }])(
  'fails only that message between threads, with %j',
  async (options) => {
    await using system = await createSystem({ ...OPTIONS, ...options });
    const desk = await system.spawn(Desk, undefined, { node: 'n1', restart: 'temporary' });
    await checkMessages(system, desk, 'elsewhere');
    expectUndecodable(await system.spawn(Desk, new Price('elsewhere'), { node: 'n1' }).catch((error) => error));
    await checkDown(system, desk);
  },
);

it('fails only that message between simulated nodes', () =>
  simulateActors({ nodes: 1 }, async (system) =>
    checkMessages(system, await system.spawn(Desk, undefined, { node: 'n1' }), 'anywhere'),
  ));

it.skipIf(!hasNatsServer())('fails only that message between processes', async () => {
  await using resources = new AsyncDisposableStack();
  const { urls } = resources.use(await startNats());
  const child = fork(new URL('./fixtures/fragile-process.ts', import.meta.url), urls, { execArgv: [] });
  const exited = once(child, 'exit');
  resources.defer(async () => {
    child.kill('SIGKILL');
    await exited;
  });
  const cluster = nats({ servers: urls, name: 'fragile', process: 'caller' });
  const system = resources.use(await createSystem({ ...OPTIONS, definitions: [Desk, orders], cluster }));
  const desk = await first<RefOf<typeof Desk>>(system, Desk);
  await checkMessages(system, desk, 'elsewhere');
  await checkDown(system, desk);
});
