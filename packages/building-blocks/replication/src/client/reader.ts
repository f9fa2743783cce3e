/** Sends queries. Queries made in the same turn share a request, which is retried until it is answered. */
import { TroupeError } from '@troupe/protocol';
import type { RequestOptions } from '@troupe/service-kit';
import type { MemberAnswer, MemberQuery } from '../member-machine.ts';
import { copyIfStorable } from '../stored-values.ts';
import type { ClientErrors } from './client-errors.ts';
import { Dispatcher } from './dispatcher.ts';
import { unsettled } from './pending-call.ts';
import type { ReplicaGroup } from './replica-group.ts';

/** The size assumed for a query. The machine limits the size of each answer, and the replica limits their total. */
const QUERY_BYTES = 256;
const DEFERRED = { reason: 'too-many-outstanding', detail: 'it waited behind reads with large answers' };

/** How a protocol carries queries at one consistency level. Its replicas must run `memberMachine`. */
export interface ReadProtocol<Request, Reply> {
  /** Whether a replica other than the leader may answer. */
  readonly isForAnyMember: boolean;
  /** Whether a query waits until the client's unknown outcomes are settled, which needs a write. @default !isForAnyMember */
  readonly waitsForOutcomes?: boolean | undefined;
  /** Whether a query keeps its position among the client's commands. By default it does if it waits for outcomes. */
  readonly isOrdered?: boolean | undefined;
  requestOf(queries: readonly unknown[]): Request;
  /** Returns the answer to each query, in order. */
  answersIn(reply: Reply): readonly MemberAnswer<unknown>[];
}

/** @internal Batches and retries the queries of one consistency level. */
export class Reader<Request, Reply> {
  private readonly reads: Dispatcher<Request, Reply, MemberAnswer<unknown>>;

  constructor(group: ReplicaGroup<Request, Reply>, protocol: ReadProtocol<Request, Reply>) {
    const { isForAnyMember, waitsForOutcomes = !isForAnyMember, isOrdered = waitsForOutcomes } = protocol;
    this.reads = new Dispatcher(group, {
      isReady: () => true,
      requestOf: (items) => ({ request: protocol.requestOf(items.map(({ data }) => data)), items }),
      answersIn: (reply) => protocol.answersIn(reply),
      done: (item, answer) => {
        if (answer === undefined) return false;
        if (answer.kind === 'put-off') {
          item.last = DEFERRED;
          return false;
        }
        item.succeed(answer);
        return true;
      },
      onFailedAttempt: (items, cause, sentAt) => {
        const [replicas, now] = [group.ids.length, group.scheduler.now()];
        for (const item of unsettled(items))
          if (item.countLoss(cause, replicas, sentAt, now))
            item.fail(group.errors.lostTooOften(item.losses, cause as Error));
      },
      hasEffects: false,
      isForAnyMember,
      waitsForOutcomes,
      order: isOrdered ? group.order : undefined,
      callIn: (data) => (data as { readonly query?: unknown }).query,
    });
  }

  /** Sends a query and resolves with the replica's answer. `options` must already be validated. */
  read(query: MemberQuery<unknown>, options: RequestOptions): Promise<MemberAnswer<unknown>> {
    return new Promise((resolve, reject) => this.submit(query, options, resolve, reject));
  }

  /** Like `read`, with callbacks. */
  submit(
    query: MemberQuery<unknown>,
    options: RequestOptions,
    resolve: (answer: MemberAnswer<unknown>) => void,
    reject: (error: unknown) => void,
  ): void {
    // The query is sent later, so copy it now.
    const copied = copyIfStorable(query, QUERY_BYTES_MAX);
    if (copied === undefined) return reject(tooLarge());
    this.reads.submit(copied.copy, QUERY_BYTES, options, resolve as (answer: unknown) => void, reject);
  }

  /** Fails every pending and future query with `error`. */
  close(error: unknown): void {
    this.reads.close(error);
  }
}

/** Returns the user machine's answer, or throws the protocol's `queryFailed` error if its `query` threw. */
export function answerOf(answer: MemberAnswer<unknown>, errors: ClientErrors): unknown {
  if (answer.kind === 'answer') return answer.answer;
  if (answer.kind === 'failed' && answer.isEarly) throw new TroupeError('TROUPE_VERSION_NOT_YET', answer.message);
  throw errors.create(
    'queryFailed',
    `The machine's query threw: ${answer.kind === 'failed' ? answer.message : answer.kind}`,
  );
}

const QUERY_BYTES_MAX = 64 << 20;

function tooLarge(): Error {
  const got = `more than ${QUERY_BYTES_MAX} bytes`;
  const message = `Cannot send the value at query, got ${got}. Send a smaller query.`;
  return new TroupeError('TROUPE_VALUE_REFUSED', message, { data: { path: 'query', got } });
}
