/** Reads a stream of a run, and opens it again after a crash or a move. */

import type { EntityRef } from '@troupe/entity';
import { isTroupeError } from '@troupe/protocol';
import { isTransient, nextPause } from '@troupe/protocol/internal';
import {
  type ClientHost,
  createError,
  type Lifetime,
  type RequestOptions,
  TIMEOUT_DEFAULT,
  withinLimits,
} from '@troupe/service-kit';
import { hasOutcome, type RunProtocol, type RunState } from './run-state.ts';

/** The bounds on the delay before the stream is opened again, in milliseconds. */
const RECONNECT = { min: 20, max: 1_000 } as const;

interface Reading {
  readonly state: RunState;
  readonly output: Uint8Array | undefined;
}

/** Rejects unless a run with the caller's input is saved. */
type InputCheck = () => Promise<void>;

export class RunReader {
  private readonly lifetime: Lifetime;
  private readonly ref: EntityRef<RunProtocol>;
  private readonly kind: 'outcome' | 'changes';
  /** Undefined once it has passed. It precedes the wait for the outcome, because an ended run can be deleted. */
  private checkInput: InputCheck | undefined;
  private readonly stopListening: () => void;
  private stream: AsyncIterator<RunState> | undefined = undefined;
  private isClosed = false;

  constructor(lifetime: Lifetime, ref: EntityRef<RunProtocol>, kind: RunReader['kind'], checkInput?: InputCheck) {
    this.lifetime = lifetime;
    this.ref = ref;
    this.kind = kind;
    this.checkInput = checkInput;
    this.stopListening = lifetime.onClose(() => this.disconnect());
  }

  async next(): Promise<Reading> {
    for (let delay: number = RECONNECT.min; ; delay = nextPause(RECONNECT, delay)) {
      this.mustBeOpen();
      try {
        // The first change shows that a host is running.
        if (this.checkInput !== undefined && (await this.read('changes')) !== undefined) await this.confirmInput();
        const value = this.checkInput === undefined ? await this.read(this.kind) : undefined;
        if (value !== undefined) return await this.withOutput(value);
      } catch (error) {
        if (isTroupeError(error, 'TROUPE_STOPPED') && this.kind === 'outcome')
          return await this.pollWhileStopping(error);
        if (!isTransient(error)) throw error;
      }
      this.disconnect();
      this.mustBeOpen();
      await this.lifetime.host.sleep(delay);
    }
  }

  close(): void {
    this.isClosed = true;
    this.stopListening();
    this.disconnect();
  }

  private disconnect(): void {
    this.stream?.return?.();
    this.stream = undefined;
  }

  private async read(kind: RunReader['kind']): Promise<RunState | undefined> {
    this.stream ??= this.ref.stream[kind]()[Symbol.asyncIterator]();
    return (await this.stream.next()).value;
  }

  private async confirmInput(): Promise<void> {
    this.disconnect();
    await this.checkInput?.();
    this.checkInput = undefined;
    this.mustBeOpen();
  }

  private async withOutput(state: RunState): Promise<Reading> {
    return {
      state,
      output: state.hasLargeOutput ? await this.ref.ask.output(undefined, { timeout: Infinity }) : state.output,
    };
  }

  /** A stopping system has no streams, but its actors may still wait for a short run. */
  private async pollWhileStopping(stopped: unknown): Promise<Reading> {
    await this.confirmInput();
    for (let delay: number = RECONNECT.min; delay <= RECONNECT.max; delay *= 1.25) {
      this.mustBeOpen();
      const state = await this.ref.ask.get(undefined, { timeout: TIMEOUT_DEFAULT });
      if (hasOutcome(state)) return await this.withOutput(state);
      if (state.status === 'waiting') break;
      await this.lifetime.host.sleep(delay);
    }
    throw stopped;
  }

  private mustBeOpen(): void {
    const { isClosed, name } = this.lifetime;
    if (isClosed) throw createError('TROUPE_SERVICE_CLOSED', `The handle of '${name}' is closed.`);
    if (this.isClosed) throw createError('TROUPE_SERVICE_CANCELLED', 'The caller has stopped waiting.');
  }
}

/** Limits a wait for the run with this label, of which `elapsed` milliseconds have passed. */
export function waitForRun<T>(
  host: ClientHost,
  run: string,
  { timeout = Infinity, signal }: RequestOptions,
  read: () => Promise<T>,
  elapsed: number,
): Promise<T> {
  const giveUp = (reason: string): Error =>
    reason === 'timeout'
      ? createError('TROUPE_SERVICE_TIMEOUT', `${run} did not end within ${timeout} ms. It continues.`)
      : createError('TROUPE_SERVICE_CANCELLED', `The wait for ${run} was cancelled.`, {}, signal?.reason);
  return withinLimits(host, Math.max(0, timeout - elapsed), signal, read, giveUp);
}
