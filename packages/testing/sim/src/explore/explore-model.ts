import type { Model } from './model.ts';
import { ModelSpace } from './model-space.ts';
import type { ExplorationReport, ExploreOptions } from './report.ts';
import { search } from './search.ts';

/**
 * Checks a model's properties in every reachable state, using breadth-first search.
 *
 * @throws TROUPE_SIM_MODEL if the model or a property throws.
 * @example
 * ```ts
 * const { verdict, states } = exploreModel(twoPhase(3));
 * console.log(verdict, states); // holds 288
 * ```
 */
export function exploreModel<State, Action>(
  model: Model<State, Action>,
  options: ExploreOptions = {},
): ExplorationReport {
  return search(model.name, (isExact) => new ModelSpace(model, isExact), options);
}
