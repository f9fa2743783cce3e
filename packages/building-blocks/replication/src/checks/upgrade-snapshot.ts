/**
 * A member of release 0.5 would skip the newer commands of the key-value store, and then serve and spread a wrong state.
 * After the first such command, each member therefore replaces its log with a snapshot. Release 0.5 rejects that snapshot,
 * both in its own store and from a peer.
 */
import type { Companion } from '@troupe/actors/internal';
import type { ClientHost } from '@troupe/service-kit';
import type { MachineCommand } from '@troupe/state-machine';
import { hooksOf } from '@troupe/state-machine/internal';
import type { MemberState } from '../member-machine.ts';
import { type AnyMachine, askCheck, type CheckedMember } from './check-messages.ts';

/** The reply of Raft or Paxos to 'take-snapshot'. */
interface SnapshotReply {
  readonly lastIncludedIndex?: number;
  readonly status?: { readonly snapshot: number };
}

interface Setup {
  readonly host: ClientHost;
  readonly member: CheckedMember;
  readonly machine: AnyMachine;
  state(): MemberState<unknown, unknown>;
}

const RETRY_MILLISECONDS = 100;

export function withUpgradeSnapshot(companion: Companion, { host, member, machine, state }: Setup): Companion {
  const { extended, isUpgraded } = hooksOf(machine);
  if (extended === undefined || isUpgraded === undefined) return companion;
  let wasUpgraded = false;
  async function replaceLog(slot: number): Promise<void> {
    const reply = await askCheck<SnapshotReply, object>(host, member, { kind: 'take-snapshot', slot }, {});
    if ((reply?.lastIncludedIndex ?? reply?.status?.snapshot ?? 0) >= slot)
      await askCheck<unknown, object>(host, member, { kind: 'drop-retained' }, {});
    else host.after(RETRY_MILLISECONDS, () => void replaceLog(slot));
  }
  return {
    ...companion,
    onApplied(command: MachineCommand, result) {
      companion.onApplied(command, result);
      if (wasUpgraded || !isUpgraded(state().inner.inner)) return;
      wasUpgraded = true;
      if (command.kind === 'apply') void replaceLog(state().index);
    },
  };
}
