/** Turns a member's snapshot from a backup into the first snapshot of a new group. */
import { type Ticks, TroupeError } from '@troupe/protocol';
import { threshold } from '@troupe/protocol/internal';
import type { ClientHost, RestorePlan } from '@troupe/service-kit';
import { type Applying, plainFromBytes, restoreInTurns, type StateMachine } from '@troupe/state-machine';
import { asCoreData, snapshotBytes, stopsMember, wholeBytes } from '@troupe/state-machine/internal';
import { type MemberCommand, memberMachine } from '../member-machine.ts';

/** A snapshot of a member's machine, with the position of its last command. */
export interface MemberSnapshot {
  readonly index: number;
  readonly time: Ticks;
  readonly data: Uint8Array;
}

/** Applies the tail of a copy to its state. */
export type Replay = (tail: Uint8Array) => void;

type Host = Pick<ClientHost, 'nextTurn'>;

const STEPS_PER_TURN = threshold('replication.restored-state.stepsPerTurn', 8, [1]);

/** Runs a generator to its end, and lets the thread do other work in between. */
export async function incrementally<T>(host: Host, work: Generator<void, T, void>): Promise<T> {
  for (let count = 1; ; count++) {
    const step = work.next();
    if (step.done === true) return step.value;
    if (count % STEPS_PER_TURN.value === 0) await host.nextTurn();
  }
}

/** Decodes a member's snapshot, lets `change` modify the machine's state, and encodes it without client sessions. */
export async function rewriteSnapshot<State, Command>(
  host: Host,
  machine: StateMachine<State, Command, never, unknown, unknown>,
  data: Uint8Array,
  change: (state: State, replay: Replay) => void,
): Promise<MemberSnapshot> {
  return await inOnePiece(host, await rewritePages(host, machine, data, change));
}

const inOnePiece = async (host: Host, snapshot: MemberSnapshot): Promise<MemberSnapshot> => ({
  ...snapshot,
  data: await incrementally(host, wholeBytes(snapshot.data)),
});

const rewritePages: typeof rewriteSnapshot = async (host, machine, data, change) => {
  const member = memberMachine(machine, {});
  const state = await incrementally(host, restoreInTurns(member, data));
  change(state.inner.inner, (tail) => {
    for (const [command, at] of plainFromBytes(tail) as [MemberCommand<never>, Applying][])
      member.apply(state, command, at);
  });
  state.inner.sessions.clear();
  const pages = await incrementally(host, snapshotBytes(member, state));
  return { index: state.index, time: state.time, data: asCoreData(pages) };
};

/**
 * Loads the snapshot of a restore and raises the machine's counters. Returns undefined if the group starts empty.
 *
 * @throws (rejects) TROUPE_BACKUP_MISMATCH if the machine cannot read it, and the errors of reading the backup
 */
export async function restoredSnapshot(
  host: Host,
  machine: StateMachine<unknown, never, never, unknown, unknown>,
  plan: RestorePlan | undefined,
): Promise<MemberSnapshot | undefined> {
  const snapshot = await restoredPages(host, machine, plan);
  return snapshot && (await inOnePiece(host, snapshot));
}

/** Like `restoredSnapshot`, for a store that accepts `PagedBytes`. */
export const restoredPages: typeof restoredSnapshot = async (host, machine, plan) => {
  const data = await plan?.load();
  if (plan === undefined || data === undefined) return undefined;
  const { file, margin } = plan;
  try {
    return await rewritePages(host, machine, data, (state) =>
      machine.raiseCounters?.(state, margin, plan.counters.raise),
    );
  } catch (cause) {
    if (stopsMember(cause)) throw cause;
    const message = `Cannot restore ${file}: the machine rejected its state: ${(cause as Error).message}`;
    throw new TroupeError('TROUPE_BACKUP_MISMATCH', message, { data: { file }, cause });
  }
};
