/**
 * The calls of a workflow's step to entities. Their request ids name the step, and an entity keeps such an id for as long
 * as the step can run again.
 *
 * A step's `ctx.tell` is sent immediately, as a durable send, and the step's outcome waits until it is saved. Its request
 * id is derived from the message, so an attempt that is repeated after a crash does not apply it again.
 */

import { hash } from 'node:crypto';
import type { BareKernel, EntityAddress } from '@troupe/actors/host';
import { clusterSupports } from '@troupe/actors/internal';
import { nextPause } from '@troupe/protocol/internal';
import { escapeId, type Request as Remembered, type StepId, unescapeId } from '../data/record.ts';
import { encodeValue } from '../data/values.ts';
import { splitId } from '../routing/placement.ts';
import type { DurableSend } from '../routing/protocol.ts';
import { type Request, routerFor } from '../routing/router.ts';
import { sleep } from '../waiting.ts';
import { ATTACHED_MAX } from './outgoing.ts';
import type { OutputGate } from './output-gate.ts';

/** The bounds on the delay before a tell is resent, in milliseconds. */
const RETRY = { min: 50, max: 30_000 } as const;
/** A step whose run does not answer within this many milliseconds keeps its ids. */
const CHECK_TIMEOUT = 2_000;

export class StepCalls {
  private readonly gate: OutputGate;
  private readonly step: StepId;
  private readonly attempt: () => string;
  /** The tells that are not known to be saved, in order. Each promise resolves with the error of its last send. */
  private readonly unsaved = new Map<Request, Promise<unknown>>();
  /** How often each message has been sent, by its hash. */
  private readonly counts = new Map<string, number>();

  /** @param attempt Identifies the attempt. The result is the same when an interrupted attempt is repeated. */
  constructor(gate: OutputGate, [entity, ...rest]: StepId, attempt: () => string) {
    this.gate = gate;
    this.step = [escapeId(entity), ...rest];
    this.attempt = attempt;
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
    const id = hash('sha256', JSON.stringify([this.attempt(), type, key, kind, hash('sha256', bytes)]), 'base64url');
    const count = this.counts.get(id) ?? 0;
    const payload: DurableSend = { op: 'send', kind, payload: bytes, context: kernel.current.interceptor?.capture() };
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
      for (const request of unsaved.keys()) this.send(request);
    }
  }

  private send(request: Request): void {
    const call = routerFor(this.gate.activation.kernel, request.type).call(request);
    const failure = call.then(() => void this.unsaved.delete(request)).catch((error: unknown) => error);
    this.unsaved.set(request, failure);
  }
}

/** Resolves with the requests whose steps can run again. Never rejects. */
export async function findRepeatable(kernel: BareKernel, requests: readonly Remembered[]): Promise<Set<Remembered>> {
  const ask = async (group: readonly Remembered[]): Promise<readonly Remembered[]> => {
    const payload = group[0]?.[6];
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
  const groups = Map.groupBy(requests, (request) => JSON.stringify(request[6]));
  return new Set((await Promise.all(groups.values().map(ask))).flat());
}
