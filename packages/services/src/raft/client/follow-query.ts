/**
 * Answers of one member's machine, now and whenever it has applied more: the member tells once, and is then asked again. So it
 * costs nothing while nothing happens, but for a look now and then whether the member still hears what is committed: one whose
 * disk takes nothing, or that can't reach the others, lives and has no news.
 */
import type { Subscription } from '@troupe/actors';
import type { NodeId } from '@troupe/protocol';
import type { ReadConsistency } from '@troupe/raft';
import type { FollowOptions, MemberAnswer, Scheduler } from '@troupe/replication';
import { checkRequestOptions, TIMEOUT_DEFAULT } from '@troupe/replication';
import { raftError } from '../errors.ts';
import type { RaftEvent } from './listener.ts';
import type { Members } from './members.ts';
import { isUnsendable, type Outcome } from './raft-group.ts';

/** A member that says nothing for so long is asked; one that does not answer in as much, at first, is given up for another. @units milliseconds */
const SILENCE_MILLISECONDS = 1_000;

export interface Followed {
  readonly members: Members;
  readonly watch: (tell: (event: RaftEvent) => void) => Subscription;
  readonly onClose: (listener: () => void) => Disposable;
}

export async function* follow<Query, Answer>(
  { members, watch, onClose }: Followed,
  query: () => Query,
  answerOf: (answer: MemberAnswer<unknown>) => Answer,
  options: FollowOptions<Answer>,
): AsyncGenerator<Answer, void> {
  checkRequestOptions('handle.follow', options, ['hasMore']);
  const { timeout = TIMEOUT_DEFAULT, signal, hasMore } = options;
  const news = new News();
  const isOver = (): boolean => signal?.aborted === true;
  // Whoever has ended it need not ask for more: then nothing else would end the subscription.
  using subscription = watch((event) => (isOver() ? subscription() : news.take(event)));
  // After the handle's owner has ended no timer fires, so closing must wake the wait.
  using _closing = onClose(() => news.wakeUp());
  let place = 0;
  let patience = SILENCE_MILLISECONDS;
  let silentSince: number | undefined;
  let consistency: ReadConsistency = 'stale';
  while (!isOver()) {
    members.mustBeOpen();
    const { ids } = members;
    const node = ids[place % ids.length];
    news.from(node);
    const askedAt = members.now();
    const outcome = await askOf(members, node, query(), consistency, patience, signal);
    if (isOver()) return;
    // It may be the query that is slow, at every member: the next has twice as long as this has taken.
    const needed = Math.max(SILENCE_MILLISECONDS, 2 * (members.now() - askedAt));
    consistency = 'stale';
    if (outcome.kind === 'replied' && outcome.reply.kind === 'read') {
      silentSince = undefined;
      patience = needed;
      const answer = answerOf(outcome.reply.answers[0] as MemberAnswer<unknown>);
      yield answer;
      if (hasMore?.(answer) !== true && !(await news.next(members.scheduler, signal))) consistency = 'read-index';
      continue;
    }
    if (outcome.kind !== 'replied' && isUnsendable(outcome.error)) throw outcome.error;
    silentSince ??= members.now();
    const left = silentSince + timeout - members.now();
    if (left <= 0) throw nobody(outcome);
    // No less than before: who fails at once says nothing of the query.
    patience = Math.min(Math.max(patience, needed), Math.max(SILENCE_MILLISECONDS, left));
    place++;
    await members.pause();
  }
}

async function askOf(
  members: Members,
  node: NodeId | undefined,
  query: unknown,
  consistency: ReadConsistency,
  timeout: number,
  signal: AbortSignal | undefined,
): Promise<Outcome> {
  if (node === undefined) return { kind: 'unreached', error: new Error('there is no member') };
  const queries = [{ kind: 'ask', query }];
  return members.ask(node, { kind: 'read', queries, consistency, tellsNext: true }, timeout, signal);
}

/** Those after which a member has more to tell, or refuses. Another leader: this one may have ended. */
const NEWS: ReadonlySet<string> = new Set(['leader-changed', 'applied', 'log-snapshot-installed', 'removed']);

/** Whether there may be something new to read at one member. */
class News {
  private node: NodeId | undefined;
  private isThere = false;
  private wake: (() => void) | undefined;

  from(node: NodeId | undefined): void {
    this.node = node;
    this.isThere = false;
  }

  take({ node, indication: { kind } }: RaftEvent): void {
    if (!NEWS.has(kind) || (kind !== 'leader-changed' && node !== this.node)) return;
    this.wakeUp();
  }

  wakeUp(): void {
    this.isThere = true;
    this.wake?.();
  }

  /** At the latest when it is time to see to the member: then there is none. */
  async next(scheduler: Scheduler, signal: AbortSignal | undefined): Promise<boolean> {
    if (this.isThere || signal?.aborted === true) return this.isThere;
    await new Promise<void>((resolve) => {
      const end = (): void => {
        cancelTimer();
        signal?.removeEventListener('abort', end);
        this.wake = undefined;
        resolve();
      };
      const cancelTimer = scheduler.after(SILENCE_MILLISECONDS, end);
      signal?.addEventListener('abort', end, { once: true });
      this.wake = end;
    });
    return this.isThere;
  }
}

function nobody(outcome: Outcome): Error {
  const last = outcome.kind === 'replied' ? JSON.stringify(outcome.reply) : String(outcome.error);
  return raftError(
    'TROUPE_RAFT_NO_LEADER',
    `Expected a member to answer in time, got none. The last attempt: ${last}`,
    {
      last,
    },
  );
}
