/** Connects the versions of a machine to a member of Raft or Paxos. */
import type { Context } from '@troupe/actors';
import type { Companion } from '@troupe/actors/internal';
import { clientHost } from '@troupe/service-kit';
import type { MachineCommand, MachineResult } from '@troupe/state-machine';
import { hooksOf, isPaged, versionsOf } from '@troupe/state-machine/internal';
import { type AnyMachine, askCheck } from '../checks/check-messages.ts';
import type { MemberState } from '../member-machine.ts';
import { MemberVersions, type VersionSetup } from './member-versions.ts';

/** The reply of Raft or Paxos to 'take-snapshot'. */
interface SnapshotReply {
  readonly lastIncludedIndex?: number;
  readonly status?: { readonly snapshot: number; readonly diskFailure: string | null };
}

interface Setup extends Pick<VersionSetup, 'store' | 'hasReplayed' | 'isWitness'> {
  readonly ctx: Context;
  readonly machine: AnyMachine;
  state(): MemberState<unknown, unknown>;
}

/** @param create makes the other checks, whose first write would hide that the store is new */
export function withVersions(create: () => Companion, { ctx, machine, state, ...setup }: Setup): Companion {
  const ask = (request: object) => askCheck<SnapshotReply, object>(clientHost(ctx), ctx.self as never, request, {});
  let isTakingSnapshot = false;

  /** It also drops the retained entries, because a new member may lack their code. */
  async function replaceLog(slot: number): Promise<boolean> {
    const reply = await ask({ kind: 'take-snapshot', slot });
    const saved = reply?.lastIncludedIndex ?? reply?.status?.snapshot ?? 0;
    if (saved < slot || reply?.status?.diskFailure) return false;
    return (await ask({ kind: 'drop-retained' })) !== undefined;
  }

  /** A user's `snapshotInTurns` may support only one call at a time. */
  function mayCopy(interrupt: () => void): boolean {
    if (machine.snapshotInTurns === undefined || isPaged(machine) || hooksOf(machine).finishScans) return true;
    if (isTakingSnapshot || state().copies?.isComplete === false) return false;
    state().onSnapshot?.();
    state().onSnapshot = interrupt;
    return true;
  }

  const versions = new MemberVersions(ctx, {
    ...setup,
    versions: versionsOf(machine),
    snapshots: machine,
    state: () => state().inner.inner,
    saver() {
      const slot = Math.max(1, state().index);
      return () => replaceLog(slot);
    },
    mayCopy,
  });
  const companion = create();
  return {
    answer: (request) => versions.answer(request as never) ?? companion.answer(request),
    onApplied(command: MachineCommand, result: MachineResult) {
      companion.onApplied(command, result);
      if (result.kind === 'snapshot') isTakingSnapshot = result.data === null;
      if (command.kind === 'restore') isTakingSnapshot = false;
      versions.onApplied();
    },
    stop(failure) {
      companion.stop();
      versions.stop(failure);
    },
  };
}
