/** What the `follow` methods of Raft, Paxos and PBFT share. */
import { isSameValue } from '@troupe/codec';
import { type ClientHost, checkRequestOptions, type RequestOptions } from '@troupe/service-kit';
import { answerCopy } from '@troupe/state-machine/internal';
import { unordered } from './client/call-order.ts';
import { EVERY_ANSWER, type FollowOptions } from './key-value-store.ts';

type Read<Answer> = (options: RequestOptions) => Promise<Answer>;

const NO_ANSWER = Symbol('no answer');

/**
 * @internal Starts `work` now, for an iterator that may never be read. Its error reaches only code that awaits the result.
 */
export function startNow<T>(work: () => Promise<T>): Promise<T> {
  const result = Promise.try(work);
  result.catch(() => {});
  return result;
}

/**
 * @internal Reads the first answer now, so that it has the position of the call among the handle's commands. Nothing else
 * runs until the iterator is read.
 *
 * @param later yields the current answer, and then the following ones
 */
export function followFromCall<Answer>(
  read: Read<Answer>,
  later: AsyncGenerator<Answer, void>,
  options: FollowOptions<Answer>,
): AsyncGenerator<Answer, void> {
  const first = startNow(() => {
    checkRequestOptions('handle.follow', options, ['hasMore']);
    const { hasMore: _hasMore, ...request } = options;
    return read(request);
  });
  return (async function* () {
    let yielded: unknown;
    try {
      const answer = await first;
      if (options.signal?.aborted === true) return;
      // The consumer may change the answer.
      yielded = answerCopy(answer);
      yield answer;
      options.hasMore?.(answer);
    } catch (error) {
      if (options?.signal?.aborted !== true) throw error;
      return;
    }
    for await (const answer of later) {
      if (yielded === NO_ANSWER || !isSameValue(answer, yielded)) yield answer;
      yielded = NO_ANSWER;
    }
  })();
}

/**
 * Implements `follow` by polling. It yields each answer that differs from the previous one, until the signal aborts.
 *
 * @param interval the pause between two reads, in milliseconds
 * @throws (rejects) TROUPE_OPTION_INVALID, and the errors of `read`
 */
export function pollAnswers<Answer>(
  host: Pick<ClientHost, 'sleep'>,
  interval: number,
  read: Read<Answer>,
  options: FollowOptions<Answer>,
): AsyncGenerator<Answer, void> {
  async function* poll(): AsyncGenerator<Answer, void> {
    const { hasMore, [EVERY_ANSWER]: yieldsAll, ...limits } = options;
    const request = unordered(limits);
    try {
      for (let last: unknown = NO_ANSWER; ;) {
        const answer = await read(request);
        if (yieldsAll) yield answer;
        else if (last === NO_ANSWER || !isSameValue(answer, last)) {
          last = answerCopy(answer);
          yield answer;
        }
        if (hasMore?.(answer) !== true) await host.sleep(interval);
      }
    } catch (error) {
      if (request.signal?.aborted !== true) throw error;
    }
  }
  // A watch has found its own position.
  return options?.[EVERY_ANSWER] ? poll() : followFromCall(read, poll(), options);
}
