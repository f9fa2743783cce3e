/** Converts a worker's death, or an error that it reported, into a violation or an error for the caller. */
import { simError } from '../errors.ts';
import type { Violation } from '../outcome.ts';
import type { Fatal } from './sandbox.ts';
import type { SandboxOptions } from './sandbox-options.ts';

export interface FatalViolation extends Violation {
  readonly property: 'TROUPE_SIM_ENDLESS' | 'TROUPE_SIM_MEMORY' | 'TROUPE_SIM_ENDED';
}

export function fatalViolation({ kind, message: why }: Fatal, label: string, options: SandboxOptions): FatalViolation {
  const [property, message] = {
    endless: [
      'TROUPE_SIM_ENDLESS',
      `An event did not finish within ${options.stallMilliseconds} ms: ${label}. Look for an infinite loop there.`,
    ] as const,
    memory: [
      'TROUPE_SIM_MEMORY',
      `The run used more than ${options.heapMegabytes} MB of memory at this event: ${label}. Look for unbounded growth there.`,
    ] as const,
    ended: ['TROUPE_SIM_ENDED', `The simulation thread exited at this event: ${label}: ${why}`] as const,
  }[kind];
  return { kind: 'error', property, message, at: 0, events: 0, states: [] };
}

export function loadFailure({ code, message }: { readonly code: string | undefined; readonly message: string }): Error {
  // A Troupe error already has a complete message.
  if (code === 'TROUPE_SIM_NONDETERMINISTIC') return simError(code, message);
  if (code !== undefined) return simError('TROUPE_SIM_DEFINITION', message);
  return simError('TROUPE_SIM_DEFINITION', `Cannot load the simulation module: ${message}`);
}
