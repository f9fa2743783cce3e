/** Predicts the promises of `flow`: which wait gets which event, who wins a race, and what happens to the losers. */
import type { Call, Join } from '../program.ts';
import type { Decisions, Failure, RecordedCall } from './history.ts';

export interface Result {
  readonly at: number;
  readonly turn: number;
  readonly value?: string | undefined;
  readonly error?: Failure | undefined;
  /** The name, if it is an event. */
  readonly event?: string;
}

export interface Operation {
  readonly index: number;
  readonly call: Call;
  readonly recorded: RecordedCall;
  readonly dueAt: number;
  /** How much code awaits it. It is undefined until the first use. */
  observers?: number;
  result?: Result | undefined;
  isWithdrawn?: boolean;
  hasCallback?: boolean;
  /** Whether it has been a member of `Promise.race` or `Promise.any`. */
  isRaced?: boolean;
  /** Whether a callback has seen its event. */
  isSeen?: boolean;
  /** Whether the function has awaited anything since the call. */
  isOld?: boolean;
}

/** A callback delays a promise by some microtasks, which decides a native race of settled promises. */
const MICROTASKS = new Map([
  ['then', 1],
  ['catch', 1],
  ['both', 1],
  ['finally', 3],
]);

export const isTimer = ({ kind }: { readonly kind: string }): boolean => kind === 'sleep' || kind === 'wait';
export const isOpen = ({ result, isWithdrawn, call }: Operation): boolean =>
  !result && !isWithdrawn && call.kind !== 'random';
const compare = (a: Result, b: Result): number => a.at - b.at || a.turn - b.turn;
const hasTimedOut = ({ result }: Operation): boolean => result !== undefined && result.event === undefined;

export class Promises {
  readonly all: Operation[] = [];
  /** The arrival time of the latest input. */
  arrivedAt = 0;
  readonly #waits: Operation[] = [];
  readonly #events: Result[] = [];
  readonly #changed = new Set<Operation>();

  /** The turns of the events that no code has awaited. */
  get unread(): number[] {
    const unawaited = this.#waits.flatMap(({ result, observers }) =>
      result?.event && observers === undefined ? [result] : [],
    );
    return [...this.#events, ...unawaited].map(({ turn }) => turn).sort((a, b) => a - b);
  }

  /** The losers of races whose callbacks take an event. */
  get stranded(): Operation[] {
    return this.#waits.filter((wait) => wait.observers === 0 && !wait.isWithdrawn && !hasTimedOut(wait));
  }

  /** Returns false if an earlier wait would take the event of this one. */
  add(operation: Operation): boolean {
    this.all.push(operation);
    if (operation.call.kind !== 'wait') return true;
    const rivals = [...this.stranded, ...this.#waits.filter((wait) => wait.isOld && isOpen(wait))];
    this.#waits.push(operation);
    return !rivals.some(({ call }) => call.name === operation.call.name);
  }

  addEvent(event: Result): void {
    this.#events.push(event);
    this.#events.sort(compare);
  }

  /** Gives the oldest event that has a wait to its oldest wait. Returns whether there was one. */
  deliver(): boolean {
    for (const [index, event] of this.#events.entries()) {
      const wait = this.#waits.find((each) => isOpen(each) && each.call.name === event.event);
      if (wait === undefined) continue;
      this.#events.splice(index, 1);
      this.#changed.add(wait);
      wait.result = event;
      return true;
    }
    return false;
  }

  observe(operation: Operation): void {
    operation.observers = (operation.observers ?? 0) + 1;
    if (!operation.isWithdrawn) return;
    operation.isWithdrawn = false;
    this.#changed.add(operation);
    if (operation.call.kind === 'sleep' && operation.dueAt <= this.arrivedAt)
      operation.result = { at: operation.dueAt, turn: -1 };
  }

  /** Yields while the function waits. */
  *join({ by, members }: Join, operations: readonly Operation[]): Generator<void, Pick<Result, 'value' | 'error'>> {
    for (const [index, each] of operations.entries()) {
      if (members[index]?.callback) each.hasCallback = true;
      if (by === 'race' || by === 'any') each.isRaced = true;
      this.observe(each);
    }
    const delays = new Map(
      operations.map((each, index) => [each, MICROTASKS.get(members[index]?.callback ?? '') ?? 0]),
    );
    const ordered = operations.toSorted((a, b) => (delays.get(a) as number) - (delays.get(b) as number));
    for (; ; yield) {
      const result = by === 'flow.race' ? this.#race(operations) : this.#combine(by, operations, ordered);
      for (const wait of this.#waits) Object.assign(wait, { isOld: true, isSeen: wait.hasCallback && !!wait.result });
      if (result !== undefined) return result;
    }
  }

  endTurn(decisions: Decisions): void {
    for (const { index, call, isWithdrawn, result, observers } of this.#changed)
      if (isTimer(call)) decisions.changes.set(index, isWithdrawn ? 'abandoned' : result ? 'completed' : 'pending');
      else if (observers === 0) decisions.changes.set(index, 'aborted');
    this.#changed.clear();
  }

  #race(members: readonly Operation[]): Result | undefined {
    const [first] = members.flatMap(({ result }) => result ?? []).sort(compare);
    const isAwaited = ({ event }: Result): boolean => members.some((each) => isOpen(each) && each.call.name === event);
    if (!first || this.#events.some((event) => isAwaited(event) && compare(event, first) < 0)) return undefined;
    for (const loser of members.filter(({ result }) => result !== first)) {
      if (--(loser.observers as number) > 0 || loser.call.child?.isDetached || hasTimedOut(loser)) continue;
      if (!isTimer(loser.call)) this.#changed.add(loser);
      else if (!loser.isSeen) this.#withdraw(loser);
    }
    return first;
  }

  #combine(by: Join['by'], members: readonly Operation[], ordered: readonly Operation[]): Partial<Result> | undefined {
    const isOver = members.every(({ result }) => result);
    if (by === 'allSettled')
      return isOver ? { value: `${members.filter(({ result }) => result?.error).length} rejected` } : undefined;
    const winner = ordered.find(
      ({ result }) => result && (by === 'all' ? result.error : by !== 'any' || !result.error),
    );
    if (winner === undefined) {
      const value = by === 'any' ? 'AggregateError' : members.map(({ result }) => String(result?.value)).join();
      return isOver ? { value } : undefined;
    }
    for (const loser of members.filter((each) => each !== winner && by !== 'all')) (loser.observers as number)--;
    return winner.result;
  }

  #withdraw(operation: Operation): void {
    const { result } = operation;
    Object.assign(operation, { isWithdrawn: true, result: undefined });
    this.#changed.add(operation);
    if (result !== undefined) this.addEvent(result);
  }
}
