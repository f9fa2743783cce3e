/** Stands in for the members of a store. It answers a real client with drawn outcomes and latencies, and logs every exchange. */

import type {
  BatchOutcome,
  BatchRequest,
  DhtClientHost,
  DhtClientOptions,
  DirectHost,
  DirectOutcome,
  DirectRequest,
  Operation,
  Result,
  Ring,
} from '@troupe/dht';
import type { NodeId } from '@troupe/protocol';
import type { FetchRequest } from '../../../../packages/protocols/dht/src/core/messages/direct-requests.ts';
import { failed, INVALID, MEMORY_FULL, PARTITIONED, UNAVAILABLE, UNKNOWN } from '../reference/grammar.ts';
import { expect, type Run } from '../run.ts';

export const PROPERTIES = {
  results: 'every call ends once, with a result that the replies justify',
  effects: 'a write is sent again only if it had no effect',
  requests: 'requests carry the operations, the newest ring and the session token',
  batching: 'calls to healthy members succeed, in bounded requests and in order',
} as const;

export const RETRY_TICKS = 1_000;
const HEALTHY_LATENCY = 10;

type Request = BatchRequest | DirectRequest;
type Reply = Exclude<DirectOutcome, string> | { readonly kind: 'not-sent' | 'no-reply' };

export interface Exchange<Kind extends Request['kind'] = Request['kind']> {
  readonly member: NodeId;
  readonly request: { [Each in Request as Each['kind']]: Each }[Kind];
  /** The client's ring when it sent the request. */
  readonly ring: Ring;
  readonly reply: Reply;
  readonly sentAt: number;
  readonly endsAt: number;
}

export interface Outcome {
  readonly result: Result;
  readonly at: number;
}

export interface Call {
  readonly operation: Operation;
  readonly startedAt: number;
  readonly abandonedAt: number;
  readonly outcomes: Outcome[];
}

export const ofKind = <Kind extends Request['kind']>(log: readonly Exchange[], kind: Kind): Exchange<Kind>[] =>
  log.filter(({ request }) => request.kind === kind) as never;
export const membersOf = (log: readonly Pick<Exchange, 'member'>[]): NodeId[] => log.map(({ member }) => member);
const isAnswered = ({ reply }: Exchange): boolean => reply.kind !== 'not-sent' && reply.kind !== 'no-reply';
export const isTurnedAway = ({ reply }: Exchange): boolean => ['not-sent', 'declined', 'failed'].includes(reply.kind);

/** Returns the version that a replica has reported for a key. */
export function versionIn({ request: { keys, compared }, reply }: Exchange<'fetch'>, key: string): number | undefined {
  return reply.kind === 'fetched'
    ? (reply.versions[keys.indexOf(key)] ?? reply.compared[compared.indexOf(key)])
    : undefined;
}

export class Peers {
  readonly settings: DirectHost['settings'];
  readonly options: DhtClientOptions;
  readonly host: DhtClientHost;
  /** The exchanges of the current episode. */
  log: Exchange[] = [];
  /** When the client has learned of each ring. */
  readonly rings: { readonly ring: Ring; readonly at: number }[];
  /** The store's ring, which the client may not know yet. */
  ring: Ring;
  token = 0;
  /** The percentages of faulty outcomes and of long delays, or `undefined` if all members are healthy. */
  trouble: { readonly faults: number; readonly delays: number } | undefined;
  readonly #run: Run;

  constructor(run: Run, ring: Ring, settings: DirectHost['settings'], options: DhtClientOptions) {
    this.#run = run;
    this.ring = ring;
    this.rings = [{ ring, at: 0 }];
    this.settings = settings;
    this.options = options;
    this.host = {
      now: () => run.now,
      after: (ticks, action) => run.after(ticks, action),
      send: (member, request, done) => this.#send(member, request, (outcome) => done(outcome as BatchOutcome)),
      direct: run.oneIn(8, 'coordinators only') ? undefined : { settings, send: this.#send.bind(this) },
      strong: ({ key }, done) => run.after(1, () => done(this.resultOf(key, 0))),
    };
  }

  ringAt(time: number): Ring {
    return this.rings.findLast(({ at }) => at <= time)?.ring as Ring;
  }

  learn(ring: Ring): void {
    if (ring.epoch > this.ringAt(Infinity).epoch) this.rings.push({ ring, at: this.#run.now });
  }

  /** The result of reading one version of a key. */
  resultOf(key: string, version: number): Extract<Result, { kind: 'read' }> {
    const context = this.ring.layout.conflicts === 'siblings' ? ([[key, version + 2]] as const) : null;
    return { kind: 'read', values: version < 0 ? [] : [`${key}@${version}`], context };
  }

  #send(member: NodeId, request: Request, done: (outcome: DirectOutcome) => void): void {
    const run = this.#run;
    const ring = this.ringAt(run.now);
    if ('epoch' in request) expect(PROPERTIES.requests, 'The epoch', request.epoch, ring.epoch);
    if ('token' in request) expect(PROPERTIES.requests, 'The token', request.token, this.token);
    const [reply, latency] = [this.#reply(request), this.#latency()];
    const exchange = { member, request, ring, reply, sentAt: run.now, endsAt: run.now + latency };
    this.log.push(exchange);
    if (request.kind === 'store')
      this.token = Math.max(this.token, request.stamp + 1 + Math.max(-1, ...request.offsets));
    run.after(latency, () => {
      if ('token' in reply) this.token = Math.max(this.token, reply.token);
      if ('ring' in reply && reply.ring !== null) this.learn(reply.ring);
      done((isAnswered(exchange) ? reply : reply.kind) as DirectOutcome);
    });
  }

  #latency(): number {
    if (this.trouble === undefined) return HEALTHY_LATENCY;
    const periods = this.#run.choose('late', 100) < this.trouble.delays ? this.#run.pick('periods', [2, 6, 20]) : 0.5;
    return 1 + this.#run.choose('latency', periods * RETRY_TICKS);
  }

  #isFaulty(): boolean {
    return this.trouble !== undefined && this.#run.choose('fault', 100) < this.trouble.faults;
  }

  #reply(request: Request): Reply {
    const run = this.#run;
    const ring = run.oneIn(2, 'carries the ring') ? this.ring : null;
    const token = Math.max(0, this.token + run.pick('clock', [7, 0, -7]));
    // Most reservations succeed, so that many faults hit the second round trip.
    if (this.#isFaulty() && run.oneIn(request.kind === 'reserve' ? 5 : 2, 'no result')) {
      const failures: Reply[] = [{ kind: 'not-sent' }, { kind: 'no-reply' }, failed(INVALID)];
      return run.pick('failure', [
        ...failures,
        request.kind === 'batch' ? { kind: 'not-sent' } : { kind: 'declined', ring },
      ]);
    }
    switch (request.kind) {
      case 'fetch':
        return { kind: 'fetched', token, ...this.#fetched(request) };
      case 'reserve':
        return {
          kind: 'reserved',
          reservation: run.nextId(),
          stamp: this.token + 1 + run.choose('clock', 9),
          now: run.now + run.choose('clock', 9),
        };
      case 'store':
        if (!this.#isFaulty()) return { kind: 'stored' };
        return {
          kind: 'batch',
          ring,
          token,
          results: request.keys.map(() => run.pick('result', [{ kind: 'written' }, failed(UNKNOWN)])),
        };
      case 'batch':
        return {
          kind: 'batch',
          ring,
          token,
          results: request.operations.map((operation) => this.#coordinated(operation)),
        };
    }
  }

  #fetched({ keys, compared }: FetchRequest) {
    const versionOf = (key: string): number =>
      (key.endsWith('0') ? -1 : 5) + Number(this.#isFaulty() && this.#run.oneIn(2, 'differs'));
    const sent = this.#isFaulty() ? keys.slice(0, this.#run.choose('values that fit', keys.length + 1)) : keys;
    const versions = sent.map(versionOf);
    const results = sent.map((key, i) => this.resultOf(key, versions[i] as number));
    const values = results.map((result) => (result.context === null ? (result.values[0] ?? null) : result));
    return { values, versions, compared: compared.map(versionOf) };
  }

  #coordinated({ kind, key }: Operation): Result {
    if (!this.#isFaulty()) return kind === 'get' ? this.resultOf(key, 9) : { kind: 'written' };
    const codes = [UNAVAILABLE, PARTITIONED, PARTITIONED, UNAVAILABLE, UNKNOWN, MEMORY_FULL, MEMORY_FULL] as const;
    return failed(this.#run.pick('code', codes.slice(0, kind === 'get' ? 4 : kind === 'delete' ? 5 : 7)));
  }
}
