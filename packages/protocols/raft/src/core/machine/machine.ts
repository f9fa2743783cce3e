/** The commands that the core gives to its node's state machine, and their results, under Raft's names. */
import type { MachineCommand, MachineResult } from '@troupe/state-machine';

export type { CommittedCommand } from '@troupe/state-machine';

/** A command from the core to its node's machine (`out.apply`). */
export type RaftCommand = MachineCommand;

/** The machine's result for a `RaftCommand`. */
export type RaftResult = MachineResult;
