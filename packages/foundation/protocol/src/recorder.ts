/** An implementation of `Effects` that records calls as data. */
import { assert } from './assert.ts';
import type { NodeId, Ticks } from './brand.ts';
import type { Effect, Effects } from './effects.ts';
import type { RequestId } from './event.ts';
import type { CoreShape } from './shape.ts';

/** A function that supplies the results of `out.choose`: an integer from 0 to `n - 1`. */
export type Choose = (label: string, n: number) => number;

/** A `Choose` function that always returns 0, the default choice. */
export const chooseTame: Choose = () => 0;

/**
 * An `out` that records effects in order instead of executing them. Use it to test a core one step at a time, or to
 * build a driver.
 */
export class EffectRecorder<S extends CoreShape> implements Effects<S> {
  readonly #choose: Choose;
  readonly #buggify: (label: string) => boolean;
  #effects: Effect<S>[] = [];
  /**
   * Whether effects are accepted. A driver closes its recorder between steps, because an effect emitted by a late
   * callback would not run until the next event.
   */
  isOpen = true;

  constructor(choose: Choose = chooseTame, buggify: (label: string) => boolean = () => false) {
    this.#choose = choose;
    this.#buggify = buggify;
  }

  /** Returns and clears the effects recorded since the last call. */
  take(): Effect<S>[] {
    const effects = this.#effects;
    this.#effects = [];
    return effects;
  }

  send(to: NodeId, message: S['Message'], after?: S['Token']): void {
    this.#add({ kind: 'send', to, message, after });
  }

  setTimer(timer: S['Timer'], delay: Ticks): void {
    assert(Number.isSafeInteger(delay) && delay >= 0, 'a delay that is a non-negative integer', { delay });
    this.#add({ kind: 'set-timer', timer, delay });
  }

  cancelTimer(timer: S['Timer']): void {
    this.#add({ kind: 'cancel-timer', timer });
  }

  persist(token: S['Token'], record: S['Record']): void {
    this.#add({ kind: 'persist', token, record });
  }

  forget(token: S['Token']): void {
    this.#add({ kind: 'forget', token });
  }

  apply(command: S['Command'], token?: S['Token']): void {
    this.#add({ kind: 'apply', command, token });
  }

  reply(id: RequestId | null, reply: S['Reply']): void {
    if (id !== null) this.#add({ kind: 'reply', id, reply });
  }

  indicate(indication: S['Indication']): void {
    this.#add({ kind: 'indicate', indication });
  }

  request(request: S['LowerRequest'], token?: S['Token']): void {
    this.#add({ kind: 'request', request, token });
  }

  choose(label: string, n: number): number {
    this.#mustBeOpen();
    assert(Number.isSafeInteger(n) && n >= 1, 'the number of choices to be a positive integer', { label, n });
    const choice = n === 1 ? 0 : this.#choose(label, n);
    assert(Number.isSafeInteger(choice) && choice >= 0 && choice < n, 'a choice from 0 to n - 1', {
      label,
      n,
      choice,
    });
    return choice;
  }

  buggify(label: string): boolean {
    return this.#buggify(label);
  }

  ignore(reason: string): void {
    this.#add({ kind: 'ignore', reason });
  }

  #add(effect: Effect<S>): void {
    this.#mustBeOpen();
    this.#effects.push(effect);
  }

  #mustBeOpen(): void {
    assert(this.isOpen, 'effects to be emitted within a step');
  }
}
