import { mustBeObject, mustHaveOnly, optionInvalid } from '@troupe/actors';
import type { NodeId, Ticks } from '@troupe/protocol';
import { refusedPart } from '@troupe/replication';
import type { ClientHost } from '@troupe/service-kit';
import { plainSize, plainToBytes } from '@troupe/state-machine';
import type { CommitProtocol, ParticipantReply, ParticipantRequest, TransactionId } from '../index.ts';
import { CALL_MILLISECONDS, CoordinatorClient, failureOf } from './coordinator-client.ts';
import type { Log } from './deployment.ts';
import { commitError } from './errors.ts';
import { type ParticipantRef, watchParticipants } from './participant-runtime.ts';

/** The options of a transaction. `start` and `attach` take them as defaults. */
export interface RunOptions {
  /** Three-phase commit is not safe under partitions or long pauses. @default 'two-phase' */
  readonly protocol?: CommitProtocol;
  /** How long to wait for the votes, and then again for the acknowledgements. @units milliseconds @default 5000 */
  readonly timeout?: number;
}

/** A committed transaction. */
export interface Committed {
  readonly id: TransactionId;
  /** The participants whose `commit` had not finished by the timeout. It is retried in the background. */
  readonly pending: readonly string[];
}

export const RUN_DEFAULTS: Required<RunOptions> = { protocol: 'two-phase', timeout: 5_000 };
const PAYLOAD_BYTES_MAX = 1 << 20;
const TIMEOUT_MAX = 86_400_000;

/** @throws TROUPE_OPTION_INVALID */
export function runOptionsOf(options: RunOptions, defaults: Required<RunOptions>): Required<RunOptions> {
  const { protocol = defaults.protocol, timeout = defaults.timeout } = options;
  if (protocol !== 'two-phase' && protocol !== 'three-phase')
    throw optionInvalid('protocol', "'two-phase' or 'three-phase'", protocol);
  if (!Number.isInteger(timeout) || timeout < 1 || timeout > TIMEOUT_MAX)
    throw optionInvalid('timeout', `an integer from 1 to ${TIMEOUT_MAX} ms`, timeout);
  return { protocol, timeout };
}

/** The participants that a coordinator can name: those in its options, and those that it has found running. */
export interface Roster {
  readonly group: string;
  readonly listed: readonly string[];
  readonly refs: Map<NodeId, ParticipantRef>;
}

/**
 * Runs transactions across participants, and recovers those that other coordinators have abandoned. `start` and `attach`
 * return one. `Payloads` maps each participant's name to the type of its payload.
 */
export class Coordinator<Payloads> extends CoordinatorClient {
  readonly #roster: Roster;
  readonly #defaults: Required<RunOptions>;

  /** @internal */
  constructor(host: ClientHost, log: Log, roster: Roster, defaults: Required<RunOptions>, owned: AsyncDisposableStack) {
    const call = async (name: NodeId, request: ParticipantRequest): Promise<ParticipantReply> => {
      const ref = roster.refs.get(name);
      if (ref === undefined) throw new Error(`The participant '${name}' is not running.`);
      return await host.detached(() => ref.ask.request(request, { timeout: CALL_MILLISECONDS }));
    };
    super(host, log, call, owned);
    this.#roster = roster;
    this.#defaults = defaults;
    owned.defer(watchParticipants(host, roster.group, roster.refs));
  }

  /**
   * Runs one transaction across the participants that have a payload in `payloads`. Either all of them commit, or none.
   *
   * @throws (rejects) TROUPE_COMMIT_ABORTED, TROUPE_COMMIT_OUTCOME_UNKNOWN, TROUPE_COMMIT_SPLIT,
   * TROUPE_COMMIT_PARTICIPANT_UNKNOWN, TROUPE_COMMIT_VALUE_INVALID, TROUPE_COMMIT_CLOSED, TROUPE_OPTION_INVALID
   * @example
   * ```ts
   * const { id } = await coordinator.run({ payments: { cents: 500 }, stock: { item: 'tea' } });
   * ```
   */
  async run(payloads: Partial<Payloads>, options: RunOptions = {}): Promise<Committed> {
    mustBeObject('the payloads of a transaction', payloads);
    mustBeObject('the options of coordinator.run', options);
    mustHaveOnly('coordinator.run', options, Object.keys(RUN_DEFAULTS));
    const { protocol, timeout } = runOptionsOf(options, this.#defaults);
    const parts = new Map(
      Object.entries(payloads).map(([name, payload]) => [this.#known(name), encode(name, payload)]),
    );
    if (parts.size === 0) throw optionInvalid('the payloads of a transaction', 'at least one participant', payloads);
    const reply = await this.submit({ protocol, parts, timeoutTicks: timeout as Ticks });
    const failure = failureOf(reply);
    if (failure !== undefined) throw failure;
    return { id: reply.id as TransactionId, pending: reply.pending };
  }

  /** A transaction with a participant that does not exist could never finish. */
  #known(name: string): NodeId {
    const { listed, refs } = this.#roster;
    if (refs.has(name as NodeId) || listed.includes(name)) return name as NodeId;
    const known = [...new Set([...listed, ...refs.keys()])];
    const message = `There is no participant '${name}'. The known ones are: ${known.join(', ') || 'none'}.`;
    throw commitError('TROUPE_COMMIT_PARTICIPANT_UNKNOWN', message, { participant: name, known });
  }
}

function encode(name: string, payload: unknown): Uint8Array {
  mustBePlain(`The payload for '${name}'`, payload, PAYLOAD_BYTES_MAX);
  return plainToBytes(payload);
}

/** @throws TROUPE_COMMIT_VALUE_INVALID */
export function mustBePlain(what: string, value: unknown, bytesMax: number): void {
  const size = plainSize(value, bytesMax);
  if (size !== null && size <= bytesMax) return;
  const problem =
    size === null
      ? `contains ${refusedPart(value)}. Use primitives, arrays, objects, maps, sets and typed arrays`
      : `is larger than ${bytesMax} bytes. Split it`;
  throw commitError('TROUPE_COMMIT_VALUE_INVALID', `${what} ${problem}.`);
}
