/** Reads the states of simulated actors, for properties and reports. */
import { inspect } from 'node:util';
import type { Cell } from '@troupe/actors';
import type { ActorState } from './actor-simulation.ts';
import type { SimHost } from './nodes/sim-host.ts';

/** The maximum length of a node's state as text, in characters. */
const STATE_TEXT_MAX = 2_000;
const STATE_SHOWN = {
  depth: 4,
  breakLength: Number.POSITIVE_INFINITY,
  maxArrayLength: 50,
  maxStringLength: 200,
} as const;

/** Identifies a definition across the copies of its module. */
export const keyOf = (definition: unknown): string | undefined => (definition as Cell['type'] | undefined)?.key;

/** Returns the live actors of a definition on the given nodes. */
export function actorStates<S>(hosts: readonly SimHost[], definition: unknown): ActorState<S>[] {
  const found: ActorState<S>[] = [];
  const key = keyOf(definition);
  for (const host of hosts)
    for (const { type, isAwaitingRestart, ref, state } of host.actors)
      if (type.key === key && !isAwaitingRestart)
        found.push({ actor: ref.toString(), node: host.label, name: ref.name, state: state as S });
  return found;
}

/** Returns text that changes when a property mutates the history variable or the state of an actor. */
export function fingerprint(
  observed: unknown,
  hosts: readonly SimHost[],
  isIncluded: (actor: Cell) => boolean = () => true,
): string {
  const states = hosts.flatMap(({ actors }) => [...actors].filter(isIncluded).map(({ state }) => state));
  return [observed, ...states].map((shown) => inspect(shown, STATE_SHOWN)).join();
}

/** Lists the actors on the given nodes with their states, one per line. */
export function statesText(hosts: readonly SimHost[], isShown: (actor: Cell) => boolean = () => true): string {
  return hosts
    .flatMap(({ actors }) =>
      [...actors].filter(isShown).map((cell) => `${cell.ref}: ${inspect(cell.state, STATE_SHOWN)}`),
    )
    .join('\n')
    .slice(0, STATE_TEXT_MAX);
}
