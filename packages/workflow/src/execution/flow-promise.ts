/**
 * The promise of an operation, which counts the code that waits for it. It settles in the same microtask as a native
 * promise would, because recorded histories depend on the order of callbacks.
 *
 * `await` and the combinators read a promise's `constructor` first. `Promise.race` and `Promise.any` then pass the same
 * callback to the `then` of each promise, so the first call of that callback shows that the others have lost.
 */

/** The operation behind a promise and the promises that were derived from it. */
export interface Source {
  /** Its promise. A wait gets a new one when its event is taken back. */
  readonly promise: FlowPromise;
  /** Whether the run must replay as under releases 0.2 and 0.3. */
  readonly hasEarlierRules: boolean;
  /** Set when a promise has been derived with `then`, `catch` or `finally`. */
  hasCallback: boolean;
  /** Set when a derived promise has been given the value. */
  isPassedOn: boolean;
  /** Changes the number of observers. */
  count(change: 1 | -1): void;
  /** Only the rules of earlier releases depend on what a `then` callback returns. */
  onCallbackResult(result: unknown): void;
}

type Callback = ((value: never) => unknown) | null | undefined;

/** The members of each undecided race, by its callback. */
const races = new WeakMap<object, { readonly source: Source; readonly onRejected: Callback }[]>();
/** The `constructor` of a promise while this module calls a native method. */
let species: unknown;

const isFromCombinator = (callback: NonNullable<Callback>): boolean =>
  callback.name === '' && /\[native code]\s*}$/.test(callback.toString());

export class FlowPromise extends Promise<never> {
  declare source: Source;
  /** A new promise counts as observed. Its first real observer takes over that count. */
  first = { isUnused: true };
  private isDerived = false;
  private isAdopted = false;

  static {
    Object.defineProperty(FlowPromise.prototype, 'constructor', {
      get(this: FlowPromise): unknown {
        if (species !== undefined || this.source === undefined) return species ?? Promise;
        // Another constructor makes `await` call `then`.
        if (this.isReplaced) return FlowPromise;
        this.observe();
        this.isAdopted = true;
        return Promise;
      },
    });
  }

  private get isReplaced(): boolean {
    return !this.isDerived && this.source.promise !== this;
  }

  observe(): void {
    if (this.first.isUnused) this.first.isUnused = false;
    else this.source.count(1);
  }

  /** Keeps a rejection from being reported as unhandled. */
  markHandled(): void {
    this.derive(undefined, () => {});
  }

  // biome-ignore lint/suspicious/noThenProperty: it is a promise
  override then(onFulfilled?: Callback, onRejected?: Callback): FlowPromise {
    const { isAdopted } = this;
    this.isAdopted = false;
    if (typeof onFulfilled !== 'function')
      return Object.assign(
        this.passOn((value) => value, onRejected),
        { first: this.first },
      );
    const isFinally = species !== undefined;
    // An earlier `await` also leaves `isAdopted` set. Callbacks that took over its count could lose its event in a race.
    if (
      isAdopted &&
      typeof onRejected === 'function' &&
      (this.source.hasEarlierRules || (!isFinally && isFromCombinator(onRejected)))
    )
      return this.join(onFulfilled, onRejected);
    this.observe();
    return this.passOn((value) => {
      const result = onFulfilled(value);
      if (!isFinally) this.source.onCallbackResult(result);
      return result;
    }, onRejected);
  }

  override finally(onSettled?: (() => void) | null): Promise<never> {
    species = Promise;
    return super.finally(onSettled);
  }

  private join(onFulfilled: NonNullable<Callback>, onRejected: NonNullable<Callback>): FlowPromise {
    const member = { source: this.source, onRejected };
    const members = races.get(onFulfilled) ?? [];
    races.set(onFulfilled, members);
    members.push(member);
    const win = (): void => {
      for (const other of members.splice(0)) if (other !== member) other.source.count(-1);
    };
    return this.follow(
      (value) => {
        win();
        return onFulfilled(value);
      },
      (error) => {
        // A rejection does not decide `Promise.any`, whose members have their own callbacks for it.
        if (members.every((other) => other.onRejected === onRejected)) win();
        return onRejected(error);
      },
    );
  }

  private passOn(onFulfilled: NonNullable<Callback>, onRejected: Callback): FlowPromise {
    this.source.hasCallback = true;
    return this.follow((value) => {
      this.source.isPassedOn = true;
      return onFulfilled(value);
    }, onRejected);
  }

  /** If the event is taken back before the callback runs, the callback waits for the next one. */
  private follow(onFulfilled: NonNullable<Callback>, onRejected: Callback): FlowPromise {
    const next = (): Promise<unknown> =>
      new Promise(
        (resolve, reject) => void this.source.promise.follow(onFulfilled, onRejected).derive(resolve, reject),
      );
    return this.derive((value) => (this.isReplaced ? next() : onFulfilled(value)), onRejected);
  }

  private derive(onFulfilled: Callback, onRejected: Callback): FlowPromise {
    species = FlowPromise;
    const derived = super.then(onFulfilled, onRejected as never) as FlowPromise;
    species = undefined;
    derived.source = this.source;
    derived.isDerived = true;
    return derived;
  }
}
