/** An injected bug, with its layer, the property that it violates and the number of seeds needed to find it. */
import type { Core } from '@troupe/protocol';
import type { Property } from '../testing/properties.fixture.ts';
import { type BroadcastShape, checkSeeds, type ScenarioOptions, type Verdict } from '../testing/scenario.fixture.ts';

export interface Bug {
  readonly layer: string;
  readonly property: string;
  readonly what: string;
  readonly seedsMax: number;
  /** Tries seeds in order until the property is violated. */
  readonly find: () => Verdict['violation'];
}

export function bug<S extends BroadcastShape>(
  layer: string,
  property: string,
  what: string,
  seedsMax: number,
  check: Property,
  scenario: ScenarioOptions,
  make: () => Core<S>,
): Bug {
  const find = () => checkSeeds(make(), { [property]: check }, scenario, seedsMax).violation;
  return { layer, property, what, seedsMax, find };
}

/** Extracts a core's shape, for typing its mutations. */
export type ShapeOf<C> = C extends Core<infer S> ? S : never;
