/** The base classes for an operator's wrapper around `out`. */
import { assert } from './assert.ts';
import type { NodeId, Ticks } from './brand.ts';
import type { Core } from './core.ts';
import type { Effects } from './effects.ts';
import type { RequestId } from './event.ts';
import type { Name } from './name.ts';
import type { AnyShape } from './shape.ts';

/**
 * The `out` that an operator passes to one of its inner cores. It forwards each effect to the operator's own `out`,
 * tagged so that later events can be routed back. Extend it to write an operator, and override the effects that need
 * special handling.
 */
export abstract class PartPort implements Effects<AnyShape> {
  readonly #part: Core<AnyShape> | undefined;

  /**
   * @param part The inner core, if the operator has several. It lets `persist` detect a missing `fold`, which another
   * part's `fold` would otherwise hide.
   */
  constructor(part?: Core<AnyShape>) {
    this.#part = part;
  }

  /** The operator's own `out` for the current step. */
  protected abstract get out(): Effects<AnyShape>;
  /** Wraps a timer name or a token so that it identifies this part. */
  protected abstract scope(name: Name): Name;
  /** Wraps the payload of an effect so that it identifies this part. */
  protected abstract tag(field: 'message' | 'record' | 'command' | 'indication' | 'request', value: unknown): unknown;

  send(to: NodeId, message: unknown, after?: Name): void {
    const tagged = this.tag('message', message);
    if (after === undefined) this.out.send(to, tagged);
    else this.out.send(to, tagged, this.scope(after));
  }

  setTimer(timer: Name, delay: Ticks): void {
    this.out.setTimer(this.scope(timer), delay);
  }

  cancelTimer(timer: Name): void {
    this.out.cancelTimer(this.scope(timer));
  }

  persist(token: Name, record: unknown): void {
    const part = this.#part;
    assert(part === undefined || part.fold !== undefined, 'a core that persists to have fold', { core: part?.name });
    this.out.persist(this.scope(token), this.tag('record', record));
  }

  forget(token: Name): void {
    this.out.forget(this.scope(token));
  }

  apply(command: unknown, token?: Name): void {
    const tagged = this.tag('command', command);
    if (token === undefined) this.out.apply(tagged);
    else this.out.apply(tagged, this.scope(token));
  }

  reply(id: RequestId | null, reply: unknown): void {
    this.out.reply(id, reply);
  }

  indicate(indication: unknown): void {
    this.out.indicate(this.tag('indication', indication));
  }

  request(request: unknown, token?: Name): void {
    const tagged = this.tag('request', request);
    if (token === undefined) this.out.request(tagged);
    else this.out.request(tagged, this.scope(token));
  }

  choose(label: string, n: number): number {
    return this.out.choose(label, n);
  }

  buggify(label: string): boolean {
    return this.out.buggify(label);
  }

  ignore(reason: string): void {
    this.out.ignore(reason);
  }
}

/** A port that writes directly to the operator's own `out`, without an `ExchangeQueue`. */
export abstract class DirectPort extends PartPort {
  #out: Effects<AnyShape> | undefined;

  /** Directs effects to `out` for the step that is about to run. */
  onto(out: Effects<AnyShape>): this {
    this.#out = out;
    return this;
  }

  protected override get out(): Effects<AnyShape> {
    assert(this.#out !== undefined, 'effects to be emitted within a step');
    return this.#out;
  }
}

/** Returns an untrusted message as a record, or `undefined` if it is not an object. */
export function asRecord(message: unknown): Readonly<Record<string, unknown>> | undefined {
  return typeof message === 'object' && message !== null ? (message as Record<string, unknown>) : undefined;
}
