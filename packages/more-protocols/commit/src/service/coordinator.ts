import { type AnyDefinition, mustBeObject, optionInvalid } from '@troupe/actors';
import { type NodeId, type Ticks, TroupeError } from '@troupe/protocol';
import type { RaftStatus } from '@troupe/raft';
import {
  type BackupRun,
  type BackupSource,
  type ClientHost,
  checkRequestOptions,
  encodeBackup,
  type Lifetime,
  limitedCall,
  type MemberGroup,
  mustBeInteger,
  mustRunDefinition,
  type RequestOptions,
} from '@troupe/service-kit';
import { plainToBytes } from '@troupe/state-machine';
import type { CommitProtocol, ParticipantReply, ParticipantRequest, TransactionId } from '../index.ts';
import { COMMIT_SUBJECT, commitPages, type ParticipantPage } from './backup.ts';
import { CALL_MILLISECONDS, CoordinatorClient, failureOf } from './coordinator-client.ts';
import type { Log } from './deployment.ts';
import { commitError } from './errors.ts';
import { findRestarting, type ParticipantRef, watchParticipants } from './participant-runtime.ts';
import { storedCopy } from './stored-copy.ts';

/** The options of `run` for which `start` and `attach` take defaults. */
export interface RunDefaults {
  /** Three-phase commit is not safe under partitions or long pauses. @default 'two-phase' */
  readonly protocol?: CommitProtocol;
  /** How long to wait for the votes, and then again for the acknowledgements. @units milliseconds @default 5000 */
  readonly timeout?: number;
}

/** The options of `run`. */
export interface RunOptions extends RunDefaults {
  /** Overrides the default. It may be 0 or `Infinity`, but no transaction waits longer than a day. @units milliseconds */
  readonly timeout?: number;
  /** Aborts the transaction if votes are still missing. After that, it only ends the wait. */
  readonly signal?: AbortSignal;
}

/** A committed transaction. */
export interface Committed {
  readonly id: TransactionId;
  /** The participants whose `commit` had not finished by the timeout. It is retried in the background. */
  readonly pending: readonly string[];
}

export const RUN_DEFAULTS: Required<RunDefaults> = { protocol: 'two-phase', timeout: 5_000 };
const PAYLOAD_BYTES_MAX = 1 << 20;
/** Other coordinators wait this long before they recover a transaction, so it must be finite. */
const TIMEOUT_MAX = 86_400_000;
const GLOBAL_ID_PREFIX_LENGTH = 32;

/** @throws TROUPE_OPTION_INVALID */
export function runOptionsOf(options: RunDefaults, defaults: Required<RunDefaults>): Required<RunDefaults> {
  const { protocol = defaults.protocol, timeout = defaults.timeout } = options;
  if (protocol !== 'two-phase' && protocol !== 'three-phase')
    throw optionInvalid('protocol', "'two-phase' or 'three-phase'", protocol);
  mustBeInteger('timeout', timeout, 1, TIMEOUT_MAX);
  return { protocol, timeout };
}

/** The participants that a coordinator can name: those in its options, and those that it has found running. */
export interface ParticipantDirectory {
  readonly group: string;
  readonly listed: readonly string[];
  readonly refs: Map<NodeId, ParticipantRef>;
  /** The definitions that `attach` was given. */
  readonly expected?: ReadonlyMap<string, Pick<AnyDefinition, 'key' | 'name'>>;
}

/**
 * Runs transactions across participants, and recovers those that other coordinators have abandoned. `start` and `attach`
 * return one. `Payloads` maps each participant's name to the type of its payload.
 */
export class Coordinator<Payloads> extends CoordinatorClient<RaftStatus> {
  readonly #host: ClientHost;
  readonly #roster: ParticipantDirectory;
  readonly #defaults: Required<RunDefaults>;

  /** @internal */
  constructor(lifetime: Lifetime, log: Log, roster: ParticipantDirectory, defaults: Required<RunDefaults>) {
    const { host } = lifetime;
    lifetime.defer(watchParticipants(host, roster.group, roster.refs));
    // Ids repeat across logs, and in a log that was restored from a copy.
    const prefix = host.secret().slice(0, GLOBAL_ID_PREFIX_LENGTH);
    const call = async (name: NodeId, request: ParticipantRequest): Promise<ParticipantReply> => {
      const ref = roster.refs.get(name);
      if (ref === undefined) throw new Error(`The participant '${name}' is not running.`);
      const sent = request.kind === 'prepare' ? { ...request, globalId: `${prefix}-${request.id}` } : request;
      return await host.detached(() => ref.ask.request(sent, { timeout: CALL_MILLISECONDS }));
    };
    super(lifetime, log, call);
    this.#host = host;
    this.#roster = roster;
    this.#defaults = defaults;
  }

  /**
   * Runs one transaction across the participants that have a payload in `payloads`. Either all of them commit, or none.
   *
   * @throws (rejects) TROUPE_COMMIT_ABORTED, TROUPE_COMMIT_OUTCOME_UNKNOWN, TROUPE_COMMIT_SPLIT,
   * TROUPE_COMMIT_PARTICIPANT_UNKNOWN, TROUPE_COMMIT_VALUE_INVALID, TROUPE_COMMIT_CLOSED, TROUPE_OPTION_INVALID, and
   * TROUPE_SERVICE_TIMEOUT or TROUPE_SERVICE_CANCELLED while it looks up a participant that is not running
   * @example
   * ```ts
   * const { id } = await coordinator.run({ payments: { cents: 500 }, stock: { item: 'tea' } });
   * ```
   */
  async run(payloads: Partial<Payloads>, options: RunOptions = {}): Promise<Committed> {
    mustBeObject('the payloads of a transaction', payloads);
    checkRequestOptions('coordinator.run', options, ['protocol']);
    const { signal, timeout: given = this.#defaults.timeout } = options;
    const limited = Math.min(TIMEOUT_MAX, Math.max(1, Math.ceil(given)));
    const { protocol, timeout } = runOptionsOf({ ...options, timeout: limited }, this.#defaults);
    const encode = (name: string, payload: unknown): Uint8Array =>
      plainToBytes(storedCopy(`The payload for '${name}'`, payload, PAYLOAD_BYTES_MAX));
    const parts = new Map(Object.entries(payloads).map(([name, payload]) => [name as NodeId, encode(name, payload)]));
    if (parts.size === 0) throw optionInvalid('the payloads of a transaction', 'at least one participant', payloads);
    const { group, listed, refs } = this.#roster;
    if (parts.keys().some((name) => !refs.has(name) && !listed.includes(name)))
      await limitedCall(this.#host, 'coordinator.run', { timeout, ...(signal && { signal }) }, () =>
        findRestarting(this.#host, group, parts.keys(), refs),
      );
    for (const name of parts.keys()) this.#mustKnow(name);
    const reply = await this.submit(
      { protocol, parts, timeoutTicks: timeout as Ticks },
      signal === undefined ? {} : { signal },
    );
    const failure = failureOf(reply);
    if (failure !== undefined) throw failure;
    return { id: reply.id as TransactionId, pending: reply.pending };
  }

  /** Returns the status of each member of the decision log, or the error from asking it. */
  async status(options?: RequestOptions): Promise<ReadonlyMap<NodeId, RaftStatus | Error>> {
    return await this.log.status(options);
  }

  /** @internal Checks the running participants against the definitions of `attach`. @throws TROUPE_OPTION_INVALID */
  mustRunDefinitions(): void {
    const { refs, expected } = this.#roster;
    for (const name of expected?.keys() ?? []) {
      // In a cluster, the participant's process may be down.
      if (refs.has(name as NodeId) || this.#host.process === undefined) this.#mustKnow(name);
    }
  }

  /** @internal */
  protected backupSource(): BackupSource {
    return (run) => {
      const { listed, refs } = this.#roster;
      const participants = (): string[] => [...listed, ...refs.keys()];
      const readPage = (name: string, after: TransactionId) => this.#copyPage(run, name, after);
      return encodeBackup(run, COMMIT_SUBJECT, commitPages(run, this.log, participants, readPage));
    };
  }

  /** @internal */
  protected async memberGroups(): Promise<readonly MemberGroup[]> {
    return [this.log.memberGroup];
  }

  async #copyPage(run: BackupRun, participant: string, after: TransactionId): Promise<ParticipantPage> {
    const ref = this.#roster.refs.get(participant as NodeId);
    try {
      if (ref === undefined) throw new Error('It is not running.');
      const request = { kind: 'copy', after } as never;
      return (await this.#host.detached(() => ref.ask.request(request, run.limits()))) as unknown as ParticipantPage;
    } catch (cause) {
      run.mustContinue();
      const message = `Cannot back up '${this.name}': the participant '${participant}' did not answer. Retry when it is running.`;
      throw new TroupeError('TROUPE_SERVICE_UNAVAILABLE', message, { data: { name: this.name, participant }, cause });
    }
  }

  /** A transaction with a participant that does not exist could never finish. */
  #mustKnow(name: string): void {
    const { listed, refs, expected } = this.#roster;
    const [ref, definition] = [refs.get(name as NodeId), expected?.get(name)];
    if (ref !== undefined && definition !== undefined)
      mustRunDefinition(this.#host, [ref], `participants.${name}`, definition);
    if (ref !== undefined || listed.includes(name)) return;
    const known = [...new Set([...listed, ...refs.keys()])];
    const mayBeDown = definition !== undefined && this.#host.process !== undefined;
    const problem = mayBeDown ? `The participant '${name}' is not running` : `There is no participant '${name}'`;
    const message = `${problem}. The known ones are: ${known.join(', ') || 'none'}.`;
    const data = { participant: name, known };
    const kind = mayBeDown ? 'not-running' : undefined;
    throw commitError('TROUPE_COMMIT_PARTICIPANT_UNKNOWN', message, data, undefined, kind);
  }
}
