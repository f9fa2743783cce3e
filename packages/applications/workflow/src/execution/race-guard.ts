/**
 * Keeps waits out of `Promise.race` and `Promise.any`, which cannot withdraw a loser, so that it would take an event.
 *
 * A promise of `flow` shows what it waits for. An async function, a nested promise and a callback that awaits more do not.
 * While such a member is unsettled, the only waits that may be pending are those that follow from the race's result.
 */

import { workflowError } from '../errors.ts';
import { FlowPromise } from './flow-promise.ts';
import type { Operation, Operations } from './operations.ts';
import type { RaceName } from './promise-races.ts';

interface Race {
  readonly name: RaceName;
  readonly unsettled: Set<Promise<unknown>>;
  /** Once it is decided: the operation whose end did that, and the operations that have followed from it since. */
  result?: { readonly cause: Operation | undefined; readonly followers: Set<Operation | undefined> };
}

export class RaceGuard {
  /** Whether `Promise.race` or `Promise.any` is adding its callbacks to its members. */
  isRacing = false;
  private readonly operations: Operations;
  /** The races with an unsettled member that could hide a wait. */
  private readonly races = new Set<Race>();

  constructor(operations: Operations) {
    this.operations = operations;
  }

  onRace(name: RaceName, members: readonly unknown[], call: () => Promise<unknown>): Promise<unknown> {
    const { operations } = this;
    this.isRacing = true;
    const result = call();
    this.isRacing = false;
    const race: Race = { name, unsettled: new Set() };
    for (const member of members.filter((each) => each instanceof Promise)) {
      const source = sourceOf(member);
      if (source?.command.kind === 'wait' && !operations.owner.isReplaying)
        operations.owner.fail(racedWait(name, source));
      if (source !== undefined) source.isRaced = true;
      if (source?.handle === member) continue;
      const onSettled = (): unknown =>
        race.unsettled.delete(member) && race.unsettled.size === 0 && this.races.delete(race);
      race.unsettled.add(member);
      if (member instanceof FlowPromise) member.whenSettled(onSettled);
      else void member.then(onSettled, onSettled);
    }
    if (race.unsettled.size === 0) return result;
    const decide = (): unknown => (race.result = { cause: operations.lastEnded, followers: new Set() });
    this.races.add(race);
    void result.then(decide, decide);
    return result;
  }

  onOperation(operation: Operation): void {
    for (const { result } of this.races)
      if (result && (result.cause === operation.cause || result.followers.has(operation.cause)))
        result.followers.add(operation);
  }

  /** Parks the run if a member could hide a pending wait. It is called whenever the function can make no more progress. */
  check(): void {
    const { open, owner } = this.operations;
    for (const { name, unsettled, result } of this.races) {
      // The callbacks of a pending operation have not run yet.
      if (unsettled.values().every((member) => sourceOf(member) && sourceOf(member)?.arrival === undefined)) continue;
      const wait = open.values().find((each) => each.command.kind === 'wait' && !result?.followers.has(each));
      if (wait !== undefined) return owner.fail(hiddenWait(name, wait));
    }
  }
}

const sourceOf = (member: Promise<unknown>): Operation | undefined =>
  member instanceof FlowPromise ? (member.source as Operation) : undefined;

const racedWait = (name: RaceName, { command }: Operation): Error =>
  workflowError(
    'TROUPE_WORKFLOW_RACE_INVALID',
    `Promise.${name} cannot withdraw flow.waitFor('${command.name}'), which would take an event after it has lost. Use flow.race, and retry the run.`,
  );

const hiddenWait = (name: RaceName, { command }: Operation): Error =>
  workflowError(
    'TROUPE_WORKFLOW_RACE_INVALID',
    `flow.waitFor('${command.name}') may be part of an async function or a nested promise in Promise.${name}, and would take an event after it has lost. Use flow.race with the promises of flow, and retry the run.`,
  );
