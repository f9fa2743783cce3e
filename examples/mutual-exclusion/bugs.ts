/** Injected bugs in the Ricart-Agrawala algorithm. Each changes one decision. */
import type { InjectedBug } from 'troupe/sim';
import { type Decisions, type Mutex, mutualExclusion, RICART_AGRAWALA } from './ricart-agrawala.ts';

type Bug = InjectedBug<Mutex, undefined>;

export const bugs: readonly Bug[] = [
  bug('wrong-tie', 'ties between equal clocks are not broken, so two nodes grant each other’s requests', {
    comesFirst: (one, other) => one.clock < other.clock,
  }),
  bug('inside-only', 'a waiting node grants requests that are later than its own', {
    defers: (state) => state.phase === 'inside',
  }),
  bug('deaf-clock', 'the clock ignores received timestamps, so a later request can look older', {
    witness: (clock) => clock,
  }),
  bug('one-release', 'a leaving node grants only the first deferred request', {
    released: (deferred) => deferred.slice(0, 1),
  }),
];

function bug(id: string, what: string, wrong: Partial<Decisions>): Bug {
  const core = mutualExclusion({ ...RICART_AGRAWALA, ...wrong });
  return { id, what, inject: (simulation) => ({ ...simulation, core }) };
}
