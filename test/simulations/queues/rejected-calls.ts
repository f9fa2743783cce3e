/** Calls that a handle must reject without an effect, and calls at the limits that it must accept. */
import type { System } from '@troupe/actors';
import { attach, defineDurableTopic, defineQueue, enqueue, type QueueDefinition, type Queues } from '@troupe/queue';
import { codeOf, collect, type Run } from '../model/run.ts';

const INVALID = 'TROUPE_OPTION_INVALID';
const UNKNOWN = 'TROUPE_QUEUE_UNKNOWN';
const PAYLOAD_BYTES_MAX = 2 ** 18;

/** It has no consumer. */
export const Idle: QueueDefinition<unknown> = defineQueue(import.meta, 'Idle');
const Namesake = defineQueue({ url: `${import.meta.url}?other` }, 'Idle');
const Unlisted = defineDurableTopic(import.meta, 'Unlisted', { subscriptions: { x: {} } });

const outcomeOf = (call: () => unknown): Promise<string> => (async () => await call())().then(() => 'accepted', codeOf);

const CALLS: readonly ((queues: Queues, queue: never, options: object) => unknown)[] = [
  (queues, queue, options) => queues.stats(queue, options),
  (queues, queue, options) => queues.deadLetters(queue, options),
  (queues, queue, options) => queues.requeue(queue, 1, options),
  (queues, queue, options) => queues.get(queue, 1, options),
  (queues, queue, options) => collect(queues.messages(queue, options)),
  (queues, queue, options) => queues.pause(queue, options),
];

export async function tryRejectedCalls(run: Run, system: System, queues: Queues): Promise<void> {
  const closed = await attach(system, { queues: [Idle] });
  await closed.close();
  const call = run.deal('call', CALLS) as (queues: Queues, queue: unknown, options: object) => unknown;
  const option = run.deal('invalid option', [
    { priority: 0.5 },
    { delay: Number.NaN },
    { orderingKey: '' },
    { dealy: 1 },
    { transaction: { query: async () => {} } },
  ]);
  // The encoding of a long string has a header of five bytes.
  const excess = run.deal('excess', [0, 1, 2 ** 21]);
  const cases: [code: string, call: () => unknown][] = [
    ...['Absent', 'Idle/x', Namesake, undefined].map((queue): (typeof cases)[number] => [
      UNKNOWN,
      () => call(queues, queue, {}),
    ]),
    [UNKNOWN, () => queues.enqueue(Namesake, 1)],
    [UNKNOWN, () => queues.consume(Unlisted.subscription('x'), () => {})],
    [UNKNOWN, () => Unlisted.subscription('y')],
    [INVALID, () => call(queues, Idle, { timeuot: 1 })],
    [INVALID, () => queues.enqueue(Idle, 1, option as object)],
    [INVALID, () => attach(system, { queues: [run.deal('absent queue', [Namesake, Unlisted])] })],
    ['TROUPE_SERVICE_NOT_RUNNING', () => attach(system, { name: 'other' })],
    ['TROUPE_SERVICE_CLOSED', () => call(closed, 'Idle', {})],
    ['TROUPE_SERVICE_CLOSED', () => closed.enqueue(Idle, 1)],
    ['TROUPE_SERVICE_CANCELLED', () => queues.enqueue(Idle, 1, { signal: AbortSignal.abort() })],
    ['TROUPE_ASK_CANCELLED', () => call(queues, Idle, { signal: AbortSignal.abort() })],
    ['TROUPE_VALUE_REFUSED', () => queues.enqueue(Idle, () => {})],
    ['TROUPE_ENTITY_READ_ONLY', () => enqueue({} as never, Idle, 1)],
    [
      excess > 0 ? 'TROUPE_QUEUE_TOO_LARGE' : 'accepted',
      () => queues.enqueue(Idle, '.'.repeat(PAYLOAD_BYTES_MAX - 5 + excess)),
    ],
  ];
  for (const [code, each] of cases) run.expect(`the outcome of ${each}`, await outcomeOf(each), code);
  run.expect('the stored messages', await queues.purge(Idle), Number(excess === 0));
}
