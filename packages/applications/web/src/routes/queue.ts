import { optionInvalid } from '@troupe/actors';
import type { MessageState, QueueDefinition, Queues } from '@troupe/queue';
import { CALL_ID } from '@troupe/queue/internal';
import type { Route } from '../contract.ts';
import { type Admitted, callRoute, guardOf, type RouteInput, scopedId } from './route.ts';

/** Makes routes to a queue. The key is an id that the client gives its message. Each user has separate ids. */
export interface QueueRoutes<User, T> {
  /** Stores a message, unless this user has used the key within the queue's `deduplicationWindow`. */
  enqueue<Input = undefined, Parsed = undefined>(
    ...input: RouteInput<User, Input, Parsed, T>
  ): Route<'ask', NoInfer<Input>, void>;
  /** Replies with the state of the message, or null if it is not stored or has been completed. */
  get(): Route<'ask', undefined, MessageState | null>;
  /** Deletes the message, as `queues.cancel` does. */
  cancel(): Route<'ask', undefined, void>;
}

export function queueRoutes(queues: Queues, queue: QueueDefinition<unknown>, authorize: unknown): object {
  if (typeof queues?.enqueue !== 'function') throw optionInvalid('queues', 'the handle of started queues', queues);
  if (queue?.kind !== 'queue') throw optionInvalid('the queue', 'one made by defineQueue', queue);
  const target = `queue/${queue.name}`;
  const idOf = ({ user, key }: Admitted) => ({ deduplicationId: scopedId(user, key) });
  return {
    enqueue: (...input: unknown[]) =>
      callRoute(guardOf(target, authorize, input), async (request, { timeout, requestId }) => {
        // The client's retry of this call must not bring the message back after a cancellation.
        const options = { ...idOf(request), timeout, [CALL_ID]: requestId };
        await queues.enqueue(queue, request.payload, options);
      }),
    get: () =>
      callRoute(
        guardOf(target, authorize),
        async (request, { timeout }) => (await queues.get(queue, idOf(request), { timeout }))?.state ?? null,
      ),
    cancel: () =>
      callRoute(guardOf(target, authorize), async (request, { timeout, requestId }) => {
        await queues.cancel(queue, idOf(request), { timeout, requestId });
      }),
  };
}
