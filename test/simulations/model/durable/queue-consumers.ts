/** Consumers that check each delivery against the reference queue. */
import { type DeliveredMessage, MessageRejection, MessageRetry } from '@troupe/queue';
import { codeOf, type Run } from '../run.ts';
import { type Durable, HALF_ROUND, nextMiddle, REQUESTED } from './part.ts';
import type { Job, Message, ReferenceQueue } from './queue-reference.ts';

/** The fields of the error that a failing handler throws, which its dead letter keeps. */
export const ERROR_FIELDS = { name: 'RangeError', status: 503, cause: 'the cause' } as const;

const CODES: Readonly<Record<string, string>> = {
  reject: 'TROUPE_QUEUE_MESSAGE_REJECTED',
  'retry now': 'TROUPE_QUEUE_MESSAGE_RETRY',
};

const whenAborted = (signal: AbortSignal): Promise<string> =>
  new Promise((resolve) => signal.addEventListener('abort', () => resolve(codeOf(signal.reason))));

function take(run: Run, reference: ReferenceQueue, delivered: DeliveredMessage<Job>, isOnlyConsumer: boolean): Message {
  const { payload, attempt, orderingKey } = delivered;
  const ready = reference.isPaused ? [] : reference.inState('ready');
  const message = ready.find(({ job }) => job.number === payload.number) as Message;
  run.expect('a delivery', [payload, attempt - 1, orderingKey], [message?.job, message?.attempts, message?.key]);
  const [first] = ready.filter(({ isInOrder }) => isInOrder).sort((a, b) => a.priority - b.priority);
  if (message.isInOrder && isOnlyConsumer) run.expect('the next job', payload, first?.job);
  return Object.assign(message, { isActive: true, isInOrder: false });
}

/** Consumes until no message is ready. @param meanwhile Runs once the consumers are idle. */
export async function drain(
  run: Run,
  durable: Durable,
  reference: ReferenceQueue,
  meanwhile: () => Promise<unknown>,
): Promise<void> {
  const limits = run.several(2, () => run.pick('concurrency', [1, 2, 8]));
  let [hasHung, changes] = [false, 0];
  const consumers = limits.map((concurrency) => {
    let running = 0;
    const handle = async (delivered: DeliveredMessage<Job>): Promise<void> => {
      const message = take(run, reference, delivered, limits.length === 1);
      const behavior = message.job.behaviors[message.deliveries++];
      run.expect('whether the concurrency is exceeded', ++running > concurrency, false);
      // Several timeouts in a row would not fit in a round.
      const hangs = behavior === 'hang' && !hasHung;
      hasHung ||= hangs;
      await (hangs ? whenAborted(delivered.signal) : run.world.sleep(run.choose('work', 4)));
      running--;
      changes++;
      reference.settle(
        message,
        behavior,
        hangs ? 'TROUPE_QUEUE_HANDLER_TIMEOUT' : (CODES[behavior ?? ''] ?? REQUESTED),
        nextMiddle(durable.now()),
      );
      if (behavior === undefined || hangs) return;
      if (behavior === 'reject') throw new MessageRejection(REQUESTED);
      if (behavior === 'retry now') throw new MessageRetry(REQUESTED, { delay: 0 });
      if (behavior === 'postpone') throw new MessageRetry(REQUESTED, { delay: HALF_ROUND, usesAttempt: false });
      throw Object.assign(new RangeError(REQUESTED, { cause: new Error(ERROR_FIELDS.cause) }), {
        status: ERROR_FIELDS.status,
      });
    };
    return durable.app.queues.consume(reference.source, handle, { concurrency });
  });
  const untilIdle = async (): Promise<void> => {
    for (let seen = -1; seen < changes || reference.inState('active').length > 0; await durable.settle())
      seen = changes;
    if (reference.isPaused) return;
    run.expect('the messages that idle consumers have left', reference.inState('ready'), []);
    reference.passTombstones();
  };
  await untilIdle();
  await meanwhile();
  await untilIdle();
  await Promise.all(consumers.map((consumer) => consumer.close()));
}

/** Takes all ready messages and cancels some. When the consumer closes, the others finish in its grace or are returned. */
export async function hold(
  run: Run,
  durable: Durable,
  reference: ReferenceQueue,
  verify: () => Promise<void>,
  onCancelled: (message: Message) => void,
): Promise<void> {
  const { queues } = durable.app;
  const held = new Map<Message, DeliveredMessage<Job>>();
  const finishing = Promise.withResolvers<void>();
  const handle = (delivered: DeliveredMessage<Job>): Promise<unknown> => {
    held.set(take(run, reference, delivered, true), delivered);
    return Promise.race([finishing.promise, whenAborted(delivered.signal)]);
  };
  const consumer = queues.consume(reference.source, handle, { concurrency: 1_000, grace: 100 });
  await durable.settle();
  await verify();
  for (const [message, { id }] of [...held].slice(0, run.choose('cancelled', 3))) {
    reference.cancel(message);
    onCancelled(message);
    run.expect('the state of a cancelled message', await queues.cancel(reference.source, id), 'active');
  }
  await durable.settle();
  for (const [message, { signal }] of held)
    run.expect('whether a handler is aborted', signal.aborted, !reference.messages.has(message));
  const finishes = run.oneIn(2, 'finishes in the grace');
  await Promise.all([consumer.close(), finishes && run.world.sleep(20).then(finishing.resolve)]);
  for (const message of reference.inState('active')) {
    run.expect('whether a close aborts a handler', held.get(message)?.signal.aborted, !finishes);
    if (finishes) reference.settle(message, undefined, '', 0);
    else message.isActive = false;
  }
}
