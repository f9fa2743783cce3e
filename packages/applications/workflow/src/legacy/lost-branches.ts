/**
 * The runs that releases 0.4 to 0.8 began may use waits in `Promise.race`, and need this check to lose no event.
 *
 * Finds the events that an async function, a chain or a nested race takes after it has lost a `Promise.race`. Such a
 * branch cannot be cancelled. It may have handled its event, or only returned it to a race that is over. A further wait
 * for that name is therefore an error, unless the function has awaited the branch again.
 *
 * The function gets one input at a time, so each operation has a cause: the operation whose end began it. The waits of a
 * branch are among the causes of its end. While it is pending, only those that began together with the race are known.
 */

import { workflowError } from '../errors.ts';
import { FlowPromise } from '../execution/flow-promise.ts';
import type { Operation, Operations } from '../execution/operations.ts';
import type { RaceName } from '../execution/promise-races.ts';

interface Branch {
  readonly promise: Promise<unknown>;
  /** The number of races that it has entered, and of those that are undecided. */
  entered: number;
  undecided: number;
  /** Set when it has won a race, or when a native promise is awaited outside a race. */
  isUsed: boolean;
  /** The number of operations that had ended when it first lost. */
  lostAfter: number;
  /** The waits that began just before its first race, and that are not members themselves. */
  begun: Operation[];
  /** Once it has settled, the waits whose ends have led to that. */
  causes: Operation[] | undefined;
}

const branches = new WeakMap<object, Branch>();
/** Set while this module or a race uses the members, which is no use of their results. */
let isRacing = false;

/** `await`, `then` and the combinators all read the `constructor` of a promise. */
const WATCHED: object = Object.create(Promise.prototype, {
  constructor: {
    get(this: object): unknown {
      const branch = branches.get(this);
      if (branch !== undefined && !isRacing) branch.isUsed = true;
      return Promise;
    },
  },
});

const isUsed = ({ promise, isUsed, entered }: Branch): boolean =>
  isUsed || (promise instanceof FlowPromise && promise.observers > entered);

export class LostBranches {
  private readonly operations: Operations;
  /** The losers that have taken an event, or can take one. */
  private readonly lost = new Set<Branch>();

  constructor(operations: Operations) {
    this.operations = operations;
  }

  /** Whether `Promise.race` or `Promise.any` is adding its callbacks to its members. */
  get isRacing(): boolean {
    return isRacing;
  }

  onRace(name: RaceName, members: readonly unknown[], race: () => Promise<unknown>): Promise<unknown> {
    isRacing = true;
    try {
      const own = members.map((member) => this.branchOf(member, members));
      const result = race();
      if (own.some(Boolean)) this.follow(name, members, own);
      return result;
    } finally {
      isRacing = false;
    }
  }

  /** @throws TROUPE_WORKFLOW_WAIT_DUPLICATE */
  onOperation(operation: Operation): void {
    if (operation.command.kind === 'wait') this.mustHaveNoEventFor(operation);
  }

  /** @param wait A new wait, or undefined if the function continues as new. @throws TROUPE_WORKFLOW_WAIT_DUPLICATE */
  mustHaveNoEventFor(wait: Operation | undefined): void {
    for (const branch of this.lost) {
      if (isUsed(branch)) this.lost.delete(branch);
      else if (branch.undecided === 0) this.checkBranch(branch, wait);
    }
  }

  private checkBranch(branch: Branch, wait: Operation | undefined): void {
    const isTaken = ({ command, event, observedAfter, endedAs }: Operation): boolean =>
      event !== undefined &&
      observedAfter < branch.lostAfter &&
      endedAs > branch.lostAfter &&
      (wait === undefined || command.name === wait.command.name);
    const taken = (branch.causes ?? branch.begun).filter(isTaken);
    if (taken.length === 0) return;
    // A loop has handled the event that leads to its next wait.
    const handled = lineage(this.operations.lastEnded, branch);
    const isUnhandled = (each: Operation): boolean => !handled.includes(each);
    branch.begun = branch.begun.filter(isUnhandled);
    branch.causes &&= branch.causes.filter(isUnhandled);
    const first = taken.find(isUnhandled);
    if (first === undefined || !(branch.causes !== undefined || this.isWaiting(branch))) return;
    if (!this.operations.owner.isReplaying) throw takenByLoser(first.command.name);
  }

  /** Whether a pending branch still waits for one of its known operations, or for one that they have begun. */
  private isWaiting(branch: Branch): boolean {
    const isOwn = (each: Operation): boolean => branch.begun.includes(each);
    return this.operations.open.values().some((each) => isOwn(each) || lineage(each.cause, branch).some(isOwn));
  }

  /** Returns undefined for a member that begins no operation, or whose loss the inbox handles. */
  private branchOf(promise: unknown, members: readonly unknown[]): Branch | undefined {
    const isFlow = promise instanceof FlowPromise;
    if (!(promise instanceof Promise) || (isFlow && promise.parent === undefined)) return undefined;
    let branch = branches.get(promise);
    if (branch === undefined) {
      if (!isFlow && Object.getPrototypeOf(promise) !== Promise.prototype) return undefined;
      if (!isFlow && !Reflect.setPrototypeOf(promise, WATCHED)) return undefined;
      const sources = new Set(members.map((each) => each instanceof FlowPromise && each.source));
      const isBegun = (each: Operation): boolean => each.command.kind === 'wait' && each.isNew && !sources.has(each);
      const begun = isFlow ? [] : [...this.operations.open].filter(isBegun);
      branch = { promise, entered: 0, undecided: 0, isUsed: false, lostAfter: Infinity, begun, causes: undefined };
      branches.set(promise, branch);
    }
    branch.entered++;
    branch.undecided++;
    return branch;
  }

  /** Each callback runs right after that of the race, so the first one belongs to the winner. */
  private follow(name: RaceName, members: readonly unknown[], own: readonly (Branch | undefined)[]): void {
    let isDecided = false;
    const decide = (winner: Branch | undefined): void => {
      isDecided = true;
      if (winner !== undefined) winner.isUsed = true;
      for (const branch of own.filter((each) => each !== undefined)) {
        branch.undecided--;
        branch.lostAfter = Math.min(branch.lostAfter, this.operations.ended);
        if (branch.begun.length > 0) this.lost.add(branch);
      }
    };
    for (const [index, member] of members.entries()) {
      const branch = own[index];
      const onSettled = (decides: boolean) => (): void => {
        if (!isDecided && decides) decide(branch);
        else if (branch !== undefined && branch.causes === undefined) this.onSettled(branch);
      };
      const [onFulfilled, onRejected] = [onSettled(true), onSettled(name === 'race')];
      if (member instanceof FlowPromise) member.whenSettled(onFulfilled, onRejected);
      else void Promise.resolve(member instanceof Promise ? member : undefined).then(onFulfilled, onRejected);
    }
  }

  private onSettled(branch: Branch): void {
    const { promise, begun } = branch;
    const { lastEnded, open, owner } = this.operations;
    const source = promise instanceof FlowPromise ? promise.source : undefined;
    const causes = lineage(lastEnded, branch);
    const all = causes.some((each) => begun.includes(each)) ? [...causes, ...begun] : causes;
    branch.causes = all.filter((each) => each.event !== undefined && each !== source);
    if (branch.causes.length === 0 || isUsed(branch)) return void this.lost.delete(branch);
    this.lost.add(branch);
    if (branch.undecided > 0 || !owner.isInTurn || owner.isReplaying) return;
    // The next wait has begun while the branch was still working on its event.
    for (const taken of branch.causes)
      for (const { command, cause } of open)
        if (command.kind === 'wait' && command.name === taken.command.name && !lineage(cause, branch).includes(taken))
          owner.fail(takenByLoser(command.name));
  }
}

/** Returns an operation and its causes, as far as they have ended since a branch lost. */
function lineage(last: Operation | undefined, { lostAfter }: Branch): Operation[] {
  const found: Operation[] = [];
  for (let each = last; each !== undefined && each.endedAs > lostAfter; each = each.cause) found.push(each);
  return found;
}

const takenByLoser = (name: string): Error =>
  workflowError(
    'TROUPE_WORKFLOW_WAIT_DUPLICATE',
    `An earlier flow.waitFor('${name}') took an event inside an async function or a nested promise that had lost a race. Call it directly in the argument of flow.race, which withdraws the losers, or await the loser again. Then retry the run.`,
  );
