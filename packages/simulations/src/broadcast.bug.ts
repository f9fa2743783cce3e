/** Defects of total-order broadcast and of the links below it: what the simulator must find. */
import { type Batch, consensus, type Envelope, perfectLink, reliable, totalOrderBroadcast } from '@troupe/broadcast';
import { beside, type Core, linked, stack } from '@troupe/protocol';
import { type Mutation, mutate } from '@troupe/protocol/testing';
import type { InjectedBug } from '@troupe/sim';
import type { BroadcastObserved, Tower } from './broadcast.ts';

type ShapeOf<C> = C extends Core<infer S> ? S : never;

const total = totalOrderBroadcast<string>();
const link = perfectLink<ShapeOf<ReturnType<typeof layers>>['Message']>();

export const bugs: readonly InjectedBug<Tower, BroadcastObserved>[] = [
  bug('broadcast-1', 'a round whose decision is late is skipped', () =>
    withTotal({
      event: (event, state) => {
        if (event.kind === 'indication' && event.indication.side === 'right')
          state.round = Math.max(state.round, Number(event.indication.indication.key));
        return event;
      },
    }),
  ),
  bug('broadcast-2', 'a node delivers what it proposed in the place of what was decided', () =>
    withTotal({
      event: (event, { unordered }) => {
        if (event.kind !== 'indication' || event.indication.side !== 'right' || unordered.length === 0) return event;
        const { key, indication } = event.indication.indication;
        const value = unordered as Batch<string>;
        return { ...event, indication: { side: 'right', indication: { key, indication: { ...indication, value } } } };
      },
    }),
  ),
  bug('broadcast-3', 'a link sends nothing again', () =>
    linked(layers(), mutate(link, { event: (event) => (event.kind === 'timeout' ? undefined : event) })),
  ),
];

function layers(top: Core<ShapeOf<typeof total>> = total) {
  return stack(top, beside(reliable<Envelope<string>>(), consensus<Batch<string>>()));
}

function withTotal(mutation: Mutation<ShapeOf<typeof total>>) {
  return linked(layers(mutate(total, mutation)), perfectLink());
}

/** What differs in the shapes is the states alone, and no property looks into them. */
function bug(id: string, what: string, make: () => unknown): InjectedBug<Tower, BroadcastObserved> {
  return { id, what, inject: (simulation) => ({ ...simulation, core: make() as Core<Tower> }) };
}
