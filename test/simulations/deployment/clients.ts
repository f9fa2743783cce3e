/** The clients submit work in every way that the application has, and read the book. */
import { followEvents } from '@troupe/entity';
import type { World } from './application.ts';
import { insist } from './calls.ts';
import type { Run } from './run.ts';

const BURST_MAX = 3;
const READ_GAP_MAX = 12;
/** Covers the longest backoff of a message. */
const SETTLE_TICKS = 90_000;
const POLL_TICKS = 1_000;

type Operation = (world: World, client: string) => Promise<void>;

export const OPERATIONS: readonly Operation[] = [placeOrder, placeOrder, placeOrder, enqueue, sendEvents];

/** Performs one random operation. */
export async function operate(world: World, client: string, operations: readonly Operation[]): Promise<void> {
  const operation = world.pick('operation', operations);
  // Reads that follow a write closely can overlap its save.
  const reading = world.sleep(world.choose('read after', READ_GAP_MAX)).then(() => readBook(world));
  await Promise.all([operation(world, client), reading]);
}

export const newWork = ({ observed }: World, kind: string): number =>
  observed.work.push({ kind, outcome: 'unknown' }) - 1;

export function acknowledge({ observed: { work, ordered } }: World, id: number, orderingKey?: string): void {
  (work[id] as Run['work'][number]).outcome = 'acknowledged';
  if (orderingKey !== undefined) ordered.set(orderingKey, [...(ordered.get(orderingKey) ?? []), id]);
}

export const burst = <T>(world: World, make: () => T): T[] =>
  Array.from({ length: 1 + world.choose('burst', BURST_MAX) }, make);

/** Most orders have a key of their own, so the book has many senders. */
async function placeOrder(world: World, client: string): Promise<void> {
  const effects = burst(world, () => {
    const effect = world.pick('effect', ['tell', 'tell', 'tell', 'tell', 'job', 'run'] as const);
    return [effect, newWork(world, effect)] as const;
  });
  const requestId = effects.join(' ');
  const key = world.pick('order', [requestId, requestId, client]);
  await insist(world, `order ${requestId}`, ({ system, Order }) =>
    system.entity(Order, key).ask.place(effects, { requestId }),
  );
  world.observed.placed.set(key, 1 + (world.observed.placed.get(key) ?? 0));
  for (const [, id] of effects) acknowledge(world, id);
}

async function enqueue(world: World, orderingKey: string): Promise<void> {
  const id = newWork(world, 'job');
  const options = { orderingKey, deduplicationId: `${id}` };
  await insist(world, `enqueue ${id}`, ({ app, Jobs }) => app.queues.enqueue(Jobs, id, options));
  acknowledge(world, id, orderingKey);
}

async function sendEvents(world: World): Promise<void> {
  const send = async (): Promise<void> => {
    const id = newWork(world, 'event');
    const options = { begin: { input: null }, requestId: `${id}` };
    await insist(world, `send ${id}`, ({ app, Listener }) => app.workflows.send(Listener, 'all', 'work', id, options));
    acknowledge(world, id);
  };
  await Promise.all(burst(world, send));
}

async function readBook(world: World): Promise<void> {
  world.observed.reads.push(await insist(world, 'read', ({ system, Book }) => system.entity(Book, '').ask.read()));
}

/** Reads the final state, once all work is in the book or the time is up. */
export async function settle(world: World): Promise<void> {
  const run = world.observed;
  const isMissing = ({ outcome }: Run['work'][number], id: number): boolean =>
    outcome === 'acknowledged' && !run.reads.at(-1)?.includes(id);
  const end = world.now + SETTLE_TICKS;
  do {
    await world.sleep(POLL_TICKS);
    await readBook(world);
    await insist(world, 'retry the runs that crashes have parked', async ({ app: { workflows } }) => {
      for (const { workflow, id, error } of await workflows.list({ status: 'parked' }))
        if (error?.code === 'TROUPE_WORKFLOW_STEP_CRASHED') await workflows.retry(workflow, id);
    });
  } while (world.now < end && run.work.some(isMissing));
  const placed = [...run.placed];
  const counts = await insist(world, 'read the orders', ({ system, Order }) =>
    Promise.all(placed.map(([key]) => system.entity(Order, key).ask.count())),
  );
  run.wrongOrder = placed.find(([, expected], index) => counts[index] !== expected)?.[0];
  const count = run.reads.at(-1)?.length ?? 0;
  if (count === 0) return;
  run.events = await insist(world, 'read the events', async ({ system, Book }) => {
    const ids: number[] = [];
    for await (const { event } of followEvents(system.entity(Book, ''), { live: false }))
      if (ids.push(event) === count) break;
    return ids;
  });
}
