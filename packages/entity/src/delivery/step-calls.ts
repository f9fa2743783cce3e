/**
 * The calls of a workflow's step to entities. Their request ids name the step, and an entity keeps such an id for as long
 * as the step can run again.
 *
 * A step's `ctx.tell` is sent immediately, as a durable send, and the step's outcome waits until it is saved. Its request
 * id is derived from the message, so an attempt that is repeated after a crash does not apply it again. Each names
 * the unsaved tell before it, so that it cannot overtake one that must be resent.
 */

import { hash } from 'node:crypto';
import type { BareKernel, EntityAddress } from '@troupe/actors/host';
import { clusterSupports } from '@troupe/actors/internal';
import { nextPause } from '@troupe/protocol/internal';
import { escapeId, type StepId, unescapeId } from '../data/record.ts';
import { encodeValue } from '../data/values.ts';
import { splitId } from '../routing/placement.ts';
import type { DurableSend } from '../routing/protocol.ts';
import { type Request, routerFor } from '../routing/router.ts';
import { sleep } from '../waiting.ts';
import { ATTACHED_MAX } from './outgoing.ts';
import { callerGate, type OutputGate } from './output-gate.ts';
import { originAfter } from './request-order.ts';

/** The bounds on the delay before a tell is resent, in milliseconds. */
const RETRY = { min: 50, max: 30_000 } as const;
/** A step whose run does not answer within this many milliseconds keeps its ids. */
const CHECK_TIMEOUT = 2_000;

interface Attempt {
  readonly uniqueKey: string;
  /** It stays the same when an interrupted attempt is repeated. */
  readonly attempt: number;
}

export class StepCalls {
  readonly step: StepId;
  readonly attempt: Attempt;
  private readonly gate: OutputGate;
  /** The hash of the last checkpoint. An attempt that resumes from it repeats only the tells that followed it. */
  private checkpoint = '';
  /** The last unsaved tell to each `type/key`. */
  private readonly latest = new Map<string, Request>();
  /** The tells that are not known to be saved, in order. Each promise resolves with the error of its last send. */
  private readonly unsaved = new Map<Request, Promise<unknown>>();
  /** How often each message has been sent, by its hash. */
  private readonly counts = new Map<string, number>();

  constructor(gate: OutputGate, [entity, ...rest]: StepId, attempt: Attempt) {
    this.gate = gate;
    this.step = [escapeId(entity), ...rest];
    this.attempt = attempt;
  }

  onCheckpoint(bytes: Uint8Array): void {
    this.checkpoint = hash('sha256', bytes);
  }

  /** Names the step in a call that has a request id. */
  identify(request: Request): Request {
    if (!clusterSupports(this.gate.activation.kernel, '0.5')) return request;
    return { ...request, origin: { chain: undefined, context: undefined, ...request.origin, step: this.step } };
  }

  /** Returns false if the tell cannot be stored. @throws TROUPE_MAILBOX_FULL */
  tell({ kernel, definition: { name: type, isDurable }, key }: EntityAddress, kind: string, value: unknown): boolean {
    const { activation, isRunning } = this.gate;
    if (!isDurable || !isRunning || kernel !== activation.kernel) return false;
    let bytes: Uint8Array;
    try {
      bytes = encodeValue('payload', value, ATTACHED_MAX.payloadBytes);
    } catch (err) {
      activation.log.warn({ entity: type, kind, err }, 'a tell of a step cannot be stored, so a crash can lose it');
      return false;
    }
    const parts = [
      this.attempt.uniqueKey,
      this.attempt.attempt,
      this.checkpoint,
      type,
      key,
      kind,
      hash('sha256', bytes),
    ];
    const id = hash('sha256', JSON.stringify(parts), 'base64url');
    const count = this.counts.get(id) ?? 0;
    const context = kernel.current.interceptor?.capture();
    const payload: DurableSend = { op: 'send', kind, payload: bytes, context, from: activation.id };
    const request = this.identify({ type, key, kind: null, payload, requestId: `${id}/${count}`, timeout: Infinity });
    routerFor(kernel, type).mustHaveRoom(request);
    this.counts.set(id, count + 1);
    this.send(request);
    return true;
  }

  /** Resolves when all tells are saved. @throws (rejects) TROUPE_REVOKED if the step is abandoned first */
  async flush(): Promise<void> {
    const { gate, unsaved } = this;
    for (let delay: number = RETRY.min; unsaved.size > 0; delay = nextPause(RETRY, delay)) {
      const err = (await Promise.all(unsaved.values())).find(Boolean);
      if (err === undefined) return;
      gate.activation.log.warn({ err }, 'a tell of a step could not be saved, and will be resent');
      await sleep(gate.activation.kernel, delay);
      gate.mustNotBeRevoked();
      this.latest.clear();
      for (const request of unsaved.keys()) this.send(request);
    }
  }

  private send(request: Request): void {
    const receiver = `${request.type}/${request.key}`;
    const previous = this.latest.get(receiver);
    this.latest.set(receiver, request);
    let { origin } = request;
    if (previous !== undefined)
      origin = originAfter(origin, [(previous.payload as DurableSend).kind, previous.requestId as string]);
    const call = routerFor(this.gate.activation.kernel, request.type).call({ ...request, origin });
    const onSaved = (): void => {
      this.unsaved.delete(request);
      if (this.latest.get(receiver) === request) this.latest.delete(receiver);
    };
    const failure = call.then(onSaved).catch((error: unknown) => error);
    this.unsaved.set(request, failure);
  }
}

/** Returns the calling step if an id contains its `uniqueKey`, so that the id cannot name other work. */
export function stepNamedBy(id: string, signal?: AbortSignal): StepId | undefined {
  const calls = callerGate(signal)?.step;
  return calls !== undefined && id.includes(calls.attempt.uniqueKey) ? calls.step : undefined;
}

/** Resolves with the requests whose steps can run again. Never rejects. */
export async function findRepeatable<T>(
  kernel: BareKernel,
  requests: readonly T[],
  stepOf: (request: T) => StepId | undefined,
): Promise<Set<T>> {
  const ask = async (group: readonly T[]): Promise<readonly T[]> => {
    const payload = stepOf(group[0] as T);
    if (payload === undefined) return [];
    const request = {
      ...splitId(unescapeId(payload[0])),
      kind: 'mayRepeat',
      payload,
      requestId: undefined,
      timeout: CHECK_TIMEOUT,
    };
    const answer = await routerFor(kernel, request.type)
      .call(request)
      .catch(() => undefined);
    return answer?.value === false ? [] : group;
  };
  const groups = Map.groupBy(requests, (request) => JSON.stringify(stepOf(request)));
  return new Set((await Promise.all(groups.values().map(ask))).flat());
}
