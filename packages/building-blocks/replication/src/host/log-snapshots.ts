/** Runs the [check of periodic snapshots](../checks/whole-state.ts) on a member of Raft or Paxos. */
import type { Context } from '@troupe/actors';
import { type RunningMachine, restoreInTurns, type SessionOptions } from '@troupe/state-machine';
import { asCoreData, hooksOf, snapshotBytes, wholeBytes } from '@troupe/state-machine/internal';
import type { AnyMachine } from '../checks/check-messages.ts';
import type { Work } from '../checks/fallback.ts';
import { firstStateOf } from '../checks/first-state.ts';
import { applyAll, type StoredLog } from '../checks/log-replay.ts';
import { PostponedSnapshot } from '../checks/snapshot-errors.ts';
import { NEEDS_REPLAY, PeriodicCheck } from '../checks/whole-state.ts';
import { type MemberState, memberMachine } from '../member-machine.ts';
import type { MachineHost } from './machine-host.ts';

type State = MemberState<unknown, unknown>;

interface Setup {
  readonly machine: AnyMachine;
  readonly sessions: Partial<SessionOptions>;
  readonly running: RunningMachine;
  readonly host: MachineHost<State>;
  log(): StoredLog;
  /** Called when a check begins. */
  onCheck(): void;
}

export function checkSnapshots(ctx: Context, { machine, sessions, running, host, log, onCheck }: Setup): PeriodicCheck {
  const { scans } = host;
  const current = () => running.state?.() as State;
  const member = memberMachine(machine, sessions) as ReturnType<typeof memberMachine>;
  const periodic = new PeriodicCheck(ctx, machine);
  const isNeverChecked = hooksOf(machine).afterCheckpoint !== undefined && hooksOf(machine).running === undefined;
  const first = isNeverChecked || log().snapshot || current().index > 0 ? undefined : firstStateOf(member, current());
  let needsReplay = false;

  function* check(): Work<void> {
    if (host.replay?.isUnproven) throw new PostponedSnapshot('keeps its log until its replay has been checked');
    const whole = yield* scans.run(periodic.ofState(current().inner.inner));
    needsReplay = whole === NEEDS_REPLAY;
    if (whole !== NEEDS_REPLAY) current().whole = whole;
  }

  function* replay(snapshot: StoredLog['snapshot'], commands: ReturnType<StoredLog['commandsUpTo']>): Work<State> {
    if (commands === undefined) throw new Error('The log lacks some commands');
    const base = snapshot && restoreInTurns(member, yield* wholeBytes(snapshot.data));
    const state = (yield* base ?? first?.() ?? []) ?? member.create();
    yield* applyAll(member, state, commands);
    return state;
  }

  /** If the snapshot omits something, that of the replayed state takes its place, because the member's state has moved on. */
  function* takeAndCheck(take: Work<Uint8Array>): Work<Uint8Array> {
    const { snapshot, commandsUpTo } = log();
    const work = replay(snapshot, commandsUpTo(current().index));
    const data = yield* take;
    const [state, whole] = (yield* periodic.ofReplay(work, ({ inner }) => inner.inner, scans)) ?? [];
    if (state === undefined) return data;
    return asCoreData(yield* scans.queue(() => snapshotBytes(member, Object.assign(state, { whole }), false)));
  }

  running.beforeSnapshot = () => {
    needsReplay = false;
    if (host.replay?.isUnproven) return check();
    // A stop has its own check, which skips a large state.
    const isChecked = host.isStopping && !host.restoreCheck?.hasSkipped;
    if (isChecked && !periodic.isIncomplete && !current().wasWhole) return undefined;
    if (!periodic.isDue(current().inner.inner)) return undefined;
    onCheck();
    return periodic.freeingCopies(check());
  };
  running.aroundSnapshot = (take) => (needsReplay ? periodic.freeingCopies(takeAndCheck(take)) : take);
  return periodic;
}
