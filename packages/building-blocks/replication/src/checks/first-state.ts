import { restoreInTurns } from '@troupe/state-machine';
import type { Snapshots } from '@troupe/state-machine/internal';
import type { Work } from './fallback.ts';

/**
 * @internal Returns a function that gives a separate state from before the first command.
 *
 * A restored state would have copies of the module's constants, which can show in the bytes. `create` is therefore called
 * again, unless it returns data of its module that the commands have changed.
 *
 * @param current a state that has run no command
 */
export function firstStateOf<State>(
  machine: Snapshots<State> & { create(): State },
  current: State,
  snapshots: Snapshots<State> = machine,
): () => Work<State> {
  let initial: Uint8Array | undefined;
  try {
    initial = new Uint8Array(machine.snapshot(current));
  } catch {
    // The first periodic snapshot reports it, unless a command has corrected the state.
  }
  return function* () {
    const state = machine.create();
    const isChanged = initial !== undefined && Buffer.compare(machine.snapshot(state), initial) !== 0;
    return isChanged ? yield* restoreInTurns(snapshots, initial as Uint8Array) : state;
  };
}
