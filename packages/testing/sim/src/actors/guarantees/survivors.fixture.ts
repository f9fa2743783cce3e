/** Children that can fail while running or starting, and supervisors that tolerate a failed spawn. */
import { defineActor, type SpawnOptions, type Strategy } from '@troupe/actors';

/** The number of upcoming starts that fail, by child. */
export const failingStarts = new Map<string, number>();

export const Child = defineActor(import.meta, 'Child', {
  init: (id: string) => {
    const left = failingStarts.get(id) ?? 0;
    failingStarts.set(id, Math.max(0, left - 1));
    if (left > 0) throw new Error(`${id} can't start`);
    return { id };
  },
  on: {
    fail({ id }) {
      throw new Error(`${id} failed`);
    },
  },
});

const parent = (name: string, strategy: Strategy) =>
  defineActor(import.meta, name, {
    init: () => ({}),
    supervision: { strategy, intensity: 1_000 },
    on: {
      start: (_state, { id, ...options }: SpawnOptions & { readonly id: string }, ctx) =>
        ctx.spawn(Child, id, options).catch(() => undefined),
      children: (_state, _none: undefined, ctx) => ctx.children().map(String),
    },
  });

export const PARENTS = [
  parent('ParentOfAll', 'one-for-all'),
  parent('ParentOfRest', 'rest-for-one'),
  parent('ParentOfOne', 'one-for-one'),
] as const;
