/** Sends calls to the active orchestrator, and resends them when it crashes or another takes over. */
import type { AnyDefinition, AskOptions, Ref } from '@troupe/actors';
import { type ErrorKind, isTroupeError } from '@troupe/protocol';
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
import type { Answer, Call } from './server.ts';

export type OrchestratorRef = Ref<OrchestratorProtocol>;

/** An active orchestrator answers at least every `PENDING_MILLISECONDS`. */
const ASK_TIMEOUT = 2 * PENDING_MILLISECONDS;
/** A call fails when no orchestrator has been active for this long, whatever its timeout. */
const UNAVAILABLE_MILLISECONDS = 30_000;
const PAUSE_MILLISECONDS = { min: 10, max: 250 };

/** Returns the receptionist key of the orchestrators that share a log. A log within one process is private to it. */
export function orchestratorsKey({ process = '' }: ClientHost, name: string, isClustered: boolean): string {
  return isClustered ? `troupe/saga/cluster/${name}` : `troupe/saga/process/${encodeURIComponent(process)}/${name}`;
}

/** The calls that change the log. */
const WRITES: readonly Call['kind'][] = ['start', 'run', 'cancel', 'retry', 'resolve'];

export class Connection {
  readonly #lifetime: Lifetime;
  readonly #host: ClientHost;
  readonly #definition: Pick<AnyDefinition, 'key' | 'name'>;
  /** The functions that end the asks and pauses in progress. */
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
  async call(call: Call, timeout: number, signal: RequestOptions['signal']): Promise<unknown> {
    const host = this.#host;
    const data = { name: this.#lifetime.name, id: 'id' in call ? call.id : null };
    let activeAt = host.now();
    const [since, wall] = [activeAt, host.wall()];
    const deadline = activeAt + timeout;
    let tried: OrchestratorRef[] = [];
    let pause = PAUSE_MILLISECONDS.min;
    let cause: unknown;
    let mayHaveArrived = false;
    for (let isResent = false; ; isResent = true) {
      const mayHaveEffect = mayHaveArrived && WRITES.includes(call.kind);
      if (this.#lifetime.isClosed) throw closed(data, mayHaveEffect);
      const left = Math.min(deadline, activeAt + UNAVAILABLE_MILLISECONDS) - host.now();
      if (signal?.aborted === true || (left <= 0 && isResent)) throw giveUp(call, data, signal, cause, mayHaveEffect);
      const ref = [this.#active, ...this.#refs].find((one) => one !== undefined && !tried.includes(one));
      if (ref === undefined) {
        cause ??= new Error('Every orchestrator is a standby, or none is running.');
        await this.#wait((end) => host.after(Math.min(pause, left), () => end({ kind: 'pending' })));
        pause = Math.min(2 * pause, PAUSE_MILLISECONDS.max);
        tried = [];
        continue;
      }
      try {
        if (ref !== this.#active) this.mustRunDefinition([ref]);
      } catch (error) {
        throw mayHaveEffect ? giveUp(call, data, signal, error, true) : error;
      }
      const sent =
        mayHaveArrived && 'data' in call ? { ...call, firstSent: { at: wall, age: host.now() - since } } : call;
      const answer = await this.#ask(ref, sent, Math.max(1, Math.min(left, ASK_TIMEOUT)), signal);
      if (answer.kind === 'inactive') {
        // An ask that the caller's own deadline cut short says nothing about the orchestrator.
        if (host.now() < deadline - 1) cause = answer.error ?? cause;
        mayHaveArrived ||= answer.mayHaveArrived;
        if (this.#active === ref) this.#active = undefined;
        tried.push(ref);
        continue;
      }
      this.#active = ref;
      if (answer.kind === 'done') return answer.value;
      if (answer.kind === 'rejected') {
        // An earlier copy of this call has already retried or resolved the compensation.
        if (mayHaveArrived && isTroupeError(answer.error, 'TROUPE_SAGA_NOT_PARKED')) return null;
        throw answer.error;
      }
      mayHaveArrived = true;
      if (answer.kind === 'interrupted') {
        // A caller in the orchestrator's process would hold up the shutdown. Others can wait for the successor.
        if (!host.isRemote(ref)) throw interrupted(call, data);
        tried.push(ref);
      } else [activeAt, cause, tried] = [host.now(), undefined, []];
    }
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

  #ask(ref: OrchestratorRef, call: Call, timeout: number, signal: RequestOptions['signal']): Promise<Answer> {
    const member = { ask: { request: (request: Call, options: AskOptions) => ref.ask.call(request, options) } };
    return this.#wait(async (end) => {
      const outcome = await askMember(
        this.#host,
        member,
        call,
        signal === undefined ? { timeout } : { timeout, signal },
      );
      if (outcome.kind === 'replied') end(outcome.reply);
      else if (!isTroupeError(outcome.error) && signal?.aborted !== true)
        end({ kind: 'rejected', error: outcome.error });
      else end({ kind: 'inactive', error: outcome.error, mayHaveArrived: outcome.kind === 'unknown' });
    });
  }

  /** Waits until `begin` calls `end`, or the connection closes. */
  #wait(begin: (end: (answer: Answer) => void) => unknown): Promise<Answer> {
    return new Promise((resolve) => {
      const end = (answer: Answer): void => {
        this.#waits.delete(end);
        resolve(answer);
      };
      this.#waits.add(end);
      begin(end);
    });
  }
}

type CallData = { readonly name: string; readonly id: string | null };

const REPEAT = 'It may still take effect. Repeat the call with the same id.';

function closed(data: CallData, mayHaveEffect: boolean): Error {
  const message = `The handle to the sagas '${data.name}' is closed.${mayHaveEffect ? ` The call was already sent. ${REPEAT}` : ''}`;
  return sagaError('TROUPE_SAGA_NOT_RUNNING', message, data, undefined, mayHaveEffect ? 'outcome-unknown' : 'closed');
}

function interrupted({ kind }: Call, data: CallData): Error {
  const message = `A shutdown has interrupted the saga '${data.id}'. The next orchestrator resumes it. Wait for its id then.`;
  return sagaError('TROUPE_SAGA_NOT_RUNNING', message, data, undefined, kind === 'run' ? 'outcome-unknown' : 'closed');
}

function giveUp(
  { kind }: Call,
  data: CallData,
  signal: RequestOptions['signal'],
  cause: unknown,
  mayHaveEffect: boolean,
): Error {
  const what = `${kind}(${data.id === null ? '' : `'${data.id}'`}) on the sagas '${data.name}'`;
  const advice = mayHaveEffect ? REPEAT : 'The call had no effect.';
  const unless = (certain: ErrorKind): ErrorKind => (mayHaveEffect ? 'outcome-unknown' : certain);
  if (signal?.aborted === true)
    return sagaError(
      'TROUPE_SAGA_ABANDONED',
      `${what} was aborted. ${advice}`,
      data,
      signal.reason,
      unless('cancelled'),
    );
  if (cause === undefined)
    return sagaError('TROUPE_SAGA_ABANDONED', `${what} timed out. ${advice}`, data, undefined, unless('timeout'));
  const message = `${what} found no active orchestrator: ${(cause as Error).message} ${advice}`;
  return sagaError('TROUPE_SAGA_UNAVAILABLE', message, data, cause, unless('unavailable'));
}
