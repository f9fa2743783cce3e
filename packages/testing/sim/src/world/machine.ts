/** Host operations shared by seeded runs and the explorer. */
import { simError } from '../errors.ts';
import { threw } from '../outcome.ts';

/** Applies a command. The state machine is test code. @throws TROUPE_SIM_THREW if it throws. */
export function applyCommand<C, R>(machine: (command: C) => R, command: C): R {
  try {
    return machine(command);
  } catch (error) {
    throw threw('the machine', error);
  }
}

/** Rejects a core's request to a lower layer that does not exist. @throws TROUPE_SIM_DEFINITION */
export function rejectLowerLayerRequest({ name }: { readonly name: string }): never {
  throw simError(
    'TROUPE_SIM_DEFINITION',
    `Core ${name} sent a request to a lower layer, but the simulation has none. Stack the core on the layer it needs.`,
  );
}
