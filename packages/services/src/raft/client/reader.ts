/** Linearizable reads: those of one turn share a request, and go again until they are answered. */
import { plainCopy, type RaftReply, type ReadConsistency } from '@troupe/raft';
import type { RequestOptions } from '@troupe/replication';
import { raftError } from '../errors.ts';
import type { MemberAnswer, MemberQuery } from '../member-machine.ts';
import { Dispatcher } from './dispatcher.ts';
import type { Members } from './members.ts';

/** A read is small; what it is answered with is the machine's to bound, and how many at once the member's. @units bytes */
const QUERY_BYTES = 256;
const PUT_OFF = { reason: 'too-many-outstanding', detail: 'it waited behind reads with large answers' };

export class Reader {
  private readonly reads: Dispatcher<MemberAnswer<unknown>>;

  constructor(members: Members, consistency: ReadConsistency) {
    this.reads = new Dispatcher(members, {
      isReady: () => true,
      requestOf: (items) => ({
        request: { kind: 'read', queries: items.map(({ data }) => data), consistency },
        items,
      }),
      answersIn,
      done: (item, answer) => {
        if (answer === undefined) return false;
        if (answer.kind === 'put-off') {
          item.last = PUT_OFF;
          return false;
        }
        item.succeed(answer);
        return true;
      },
      hasEffects: false,
      isForAnyMember: consistency === 'stale',
    });
  }

  /** @throws (rejects) */
  read(query: MemberQuery<unknown>, options: RequestOptions): Promise<MemberAnswer<unknown>> {
    // It is sent later, as it is now. What is no plain data is refused then.
    return this.reads.call(plainCopy(query)?.copy ?? query, QUERY_BYTES, options) as Promise<MemberAnswer<unknown>>;
  }

  close(error: unknown): void {
    this.reads.close(error);
  }
}

function answersIn(reply: RaftReply): readonly MemberAnswer<unknown>[] {
  if (reply.kind === 'read') return reply.answers as readonly MemberAnswer<unknown>[];
  throw new TypeError(`Expected 'read', got '${reply.kind}'.`);
}

/** @throws TROUPE_RAFT_QUERY_FAILED */
export function answerOf(answer: MemberAnswer<unknown>): unknown {
  if (answer.kind === 'answer') return answer.answer;
  const said = answer.kind === 'failed' ? answer.message : answer.kind;
  throw raftError('TROUPE_RAFT_QUERY_FAILED', `Expected the machine to answer the query, got an error: ${said}`);
}
