/** Reads the counts and messages of queues and subscriptions, and carries out an operator's actions on them. */

import type { BareKernel } from '@troupe/actors/host';
import type { Queues } from '@troupe/queue';
import {
  type FailedMessage,
  PAGE_SIZE,
  type Page,
  type Params,
  type QueueDetail,
  type QueuedMessage,
  type QueueRow,
} from '../answers.ts';
import { RequestError } from '../errors.ts';
import { integer, oneOf, required } from '../params.ts';
import { PAYLOAD_VALUES_MAX, shown } from '../preview.ts';
import { exactFirst, exactMatcher, matcher } from '../search.ts';
import { handleOf, LIMITS } from './services.ts';

const queuesOf = (kernel: BareKernel, params: Params): Queues => handleOf(kernel, params, ['queue']);

export async function listQueues(kernel: BareKernel, params: Params): Promise<QueueRow[]> {
  const matches = matcher(params);
  const queues = (await queuesOf(kernel, params).list(LIMITS)).filter(({ name }) => matches(name));
  return exactFirst(queues, exactMatcher(params))
    .slice(0, PAGE_SIZE)
    .map(({ name, ready, blocked, active, delayed, dead, completed, isPaused = false }) => ({
      name,
      ready: ready + blocked,
      active,
      delayed,
      dead,
      completed,
      isPaused,
    }));
}

export async function listFailedMessages(kernel: BareKernel, params: Params): Promise<Page<FailedMessage>> {
  const [queues, type] = [queuesOf(kernel, params), required(params, 'type')];
  const after = integer(params, 'after', 0, Number.MAX_SAFE_INTEGER);
  const letters = await queues.deadLetters(type, { ...LIMITS, after, limit: PAGE_SIZE });
  const rows = letters.map(({ id, attempts, failedAt, error, payload }) => {
    const values = shown(params, [['payload', payload]], PAYLOAD_VALUES_MAX);
    return { id: String(id), type, attempts, failedAt, error: error.message, values };
  });
  // Large payloads make a page short, so only the next one shows whether this is the last.
  const last = letters.at(-1)?.id;
  const rest = last === undefined ? [] : await queues.deadLetters(type, { ...LIMITS, after: last, limit: 1 });
  return { rows, next: rest.length > 0 ? String(last) : null };
}

export async function readQueue(kernel: BareKernel, params: Params): Promise<QueueDetail> {
  const [queues, type] = [queuesOf(kernel, params), required(params, 'type')];
  const [stats, oldestAge] = await Promise.all([queues.stats(type, LIMITS), queues.oldestAge(type, LIMITS)]);
  const { isPaused = false, ready, active, delayed, blocked, dead } = stats;
  return { isPaused, oldestAge, counts: { ready, active, delayed, blocked, dead } };
}

/** Lists the first messages in a state. */
export async function listMessages(kernel: BareKernel, params: Params): Promise<QueuedMessage[]> {
  const [type, state] = [required(params, 'type'), oneOf(params, 'status', ['ready', 'active', 'delayed', 'blocked'])];
  const rows: QueuedMessage[] = [];
  for await (const message of queuesOf(kernel, params).messages(type, { ...LIMITS, state })) {
    const { id, attempts, enqueuedAt, runAt, priority, orderingKey, payload } = message;
    const values = shown(params, [['payload', payload]], PAYLOAD_VALUES_MAX);
    rows.push({ id: String(id), type, attempts, enqueuedAt, runAt, priority, orderingKey, values });
    if (rows.length === PAGE_SIZE) break;
  }
  return rows;
}

/** Requeues or deletes a message. `discard` deletes only a dead letter, and not one that another operator has requeued. */
export const changeMessage =
  (method: 'requeue' | 'cancel' | 'discard') =>
  async (kernel: BareKernel, params: Params): Promise<void> => {
    const [type, id] = [required(params, 'type'), integer(params, 'id', 0, Number.MAX_SAFE_INTEGER)];
    if (await queuesOf(kernel, params)[method](type, id, LIMITS)) return;
    const problem = method === 'requeue' ? 'has no dead letter' : 'no longer has the message';
    throw new RequestError(404, `${type} ${problem} ${id}.`);
  };

export const pauseQueue = (kernel: BareKernel, params: Params): Promise<void> =>
  queuesOf(kernel, params).pause(required(params, 'type'), LIMITS);

export const resumeQueue = (kernel: BareKernel, params: Params): Promise<void> =>
  queuesOf(kernel, params).resume(required(params, 'type'), LIMITS);

export function purgeQueue(kernel: BareKernel, params: Params): Promise<number> {
  const state = oneOf({ status: required(params, 'status') }, 'status', ['waiting', 'dead']);
  return queuesOf(kernel, params).purge(required(params, 'type'), { ...LIMITS, state });
}
