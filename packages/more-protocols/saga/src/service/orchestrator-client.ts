/** Sends calls to the active orchestrator, and resends them when it crashes or another takes over. */
import type { AnyDefinition, AskOptions, Ref } from '@troupe/actors';
import { isTroupeError } from '@troupe/protocol';
import {
  askMember,
  type ClientHost,
  type Lifetime,
  memberStatuses,
  mustRunDefinition,
  type RequestOptions,
} from '@troupe/service-kit';
import { type OrchestratorStatus, PENDING_MILLISECONDS, type StatusReply } from './candidate.ts';
import type { OrchestratorProtocol } from './define-saga.ts';
import { sagaError } from './errors.ts';
import { closed, SagaCall } from './saga-call.ts';
import type { Answer, Call } from './server.ts';

export type OrchestratorRef = Ref<OrchestratorProtocol>;

/** An active orchestrator answers at least every `PENDING_MILLISECONDS`. */
const ASK_TIMEOUT = 2 * PENDING_MILLISECONDS;
const PAUSE_MILLISECONDS = { min: 10, max: 250 };

/** Returns the receptionist key of the orchestrators that share a log. A log within one process is private to it. */
export function orchestratorsKey({ process = '' }: ClientHost, name: string, isClustered: boolean): string {
  return isClustered ? `troupe/saga/cluster/${name}` : `troupe/saga/process/${encodeURIComponent(process)}/${name}`;
}

export class OrchestratorClient {
  readonly #lifetime: Lifetime;
  readonly #host: ClientHost;
  readonly #definition: Pick<AnyDefinition, 'key' | 'name'>;
  /** The functions that end the asks in progress. */
  readonly #waits = new Set<(answer: Answer) => void>();
  #members: readonly string[];
  #refs: readonly OrchestratorRef[];
  /** The orchestrator that answered last. */
  #active: OrchestratorRef | undefined;

  constructor(
    lifetime: Lifetime,
    definition: Pick<AnyDefinition, 'key' | 'name'>,
    key: string,
    refs: readonly OrchestratorRef[],
    members: readonly string[],
  ) {
    this.#lifetime = lifetime;
    this.#host = lifetime.host;
    this.#definition = definition;
    this.#refs = refs;
    this.#members = members;
    lifetime.onClose(
      this.#host.watch(key, (current) => {
        this.#refs = current as readonly OrchestratorRef[];
      }),
    );
  }

  /** Ends the calls in flight. Call it when the lifetime has closed. */
  close(): void {
    for (const end of this.#waits) end({ kind: 'inactive', error: undefined, mayHaveArrived: true });
  }

  /** @throws TROUPE_OPTION_INVALID */
  mustRunDefinition(refs: readonly OrchestratorRef[] = this.#refs): void {
    mustRunDefinition(this.#host, refs, 'saga', this.#definition);
  }

  /** @throws (rejects) TROUPE_SAGA_NOT_RUNNING, TROUPE_SAGA_UNAVAILABLE, TROUPE_SAGA_ABANDONED, and the call's own errors */
  async call(request: Call, timeout: number, signal: RequestOptions['signal']): Promise<unknown> {
    const call = new SagaCall(this.#lifetime, request, timeout, signal);
    for (let isFirst = true; ; isFirst = false) {
      const left = call.mustContinue(isFirst);
      const ref = this.#nextOrchestrator(call);
      if (ref === undefined) {
        call.last ??= new Error('Every orchestrator is a standby, or none is running.');
        await call.pause(this.#lifetime, PAUSE_MILLISECONDS);
        call.tried = [];
        continue;
      }
      call.beginAttempt();
      const answer = await this.#ask(ref, call.message(), Math.max(1, Math.min(left, ASK_TIMEOUT)), signal);
      this.#learnFrom(ref, answer);
      if (answer.kind === 'done') return answer.value;
      if (answer.kind === 'rejected') return call.onRejected(answer.error);
      call.onUnfinished(ref, answer);
    }
  }

  #nextOrchestrator(call: SagaCall): OrchestratorRef | undefined {
    const ref = [this.#active, ...this.#refs].find((one) => one !== undefined && !call.tried.includes(one));
    try {
      if (ref !== undefined && ref !== this.#active) this.mustRunDefinition([ref]);
    } catch (error) {
      throw call.mayHaveEffect ? call.unanswered(error) : error;
    }
    return ref;
  }

  #learnFrom(ref: OrchestratorRef, answer: Answer): void {
    if (answer.kind !== 'inactive') this.#active = ref;
    else if (this.#active === ref) this.#active = undefined;
  }

  /** Each orchestrator reports the names of all, so those that are down are listed too. */
  async status(options: RequestOptions): Promise<Map<string, OrchestratorStatus | Error>> {
    const { name, isClosed } = this.#lifetime;
    if (isClosed) throw closed({ name, id: null }, false);
    const refs = new Map(this.#refs.map((ref, at) => [String(at), ref]));
    const replies = await memberStatuses(
      this.#host,
      refs.keys(),
      options,
      async (at, timeout) =>
        await this.#host.detached(() => (refs.get(at) as OrchestratorRef).ask.call({ kind: 'status' }, { timeout })),
    );
    const statuses = new Map<string, OrchestratorStatus>();
    for (const answer of replies.values()) {
      if (answer instanceof Error || answer.kind !== 'done') continue;
      const reply = answer.value as StatusReply;
      statuses.set(reply.member, reply.status);
      this.#members = reply.members;
    }
    const down = (member: string): Error =>
      sagaError('TROUPE_SAGA_UNAVAILABLE', `The orchestrator '${member}' of the sagas '${name}' did not answer.`, {
        name,
        id: null,
      });
    const members = this.#members.length > 0 ? this.#members : [...refs.values()].map(({ node }) => node);
    return new Map(
      [...new Set([...members, ...statuses.keys()])].map((member) => [member, statuses.get(member) ?? down(member)]),
    );
  }

  /** Waits for the answer, or until the connection closes. */
  #ask(ref: OrchestratorRef, call: Call, timeout: number, signal: RequestOptions['signal']): Promise<Answer> {
    const member = { ask: { request: (request: Call, options: AskOptions) => ref.ask.call(request, options) } };
    const { promise, resolve } = Promise.withResolvers<Answer>();
    this.#waits.add(resolve);
    const limits = signal === undefined ? { timeout } : { timeout, signal };
    void askMember(this.#host, member, call, limits).then((outcome) => {
      this.#waits.delete(resolve);
      if (outcome.kind === 'replied') resolve(outcome.reply);
      else if (!isTroupeError(outcome.error) && signal?.aborted !== true)
        resolve({ kind: 'rejected', error: outcome.error });
      else resolve({ kind: 'inactive', error: outcome.error, mayHaveArrived: outcome.kind === 'unknown' });
    });
    return promise;
  }
}
