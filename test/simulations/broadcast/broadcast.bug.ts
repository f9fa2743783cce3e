/** Injected bugs in total-order broadcast and its links, which the simulator must find. */
import { type Batch, consensus, type Envelope, perfectLink, reliable, totalOrderBroadcast } from '@troupe/broadcast';
import { beside, type Core, linked, stack } from '@troupe/protocol';
import { type Mutation, mutate } from '@troupe/protocol/testing';
import type { InjectedBug } from '@troupe/sim';
import type { BroadcastObserved, BroadcastStack } from './broadcast.ts';

type ShapeOf<C> = C extends Core<infer S> ? S : never;

const total = totalOrderBroadcast<string>();
const link = perfectLink<ShapeOf<ReturnType<typeof layers>>['Message']>();

export const bugs: readonly InjectedBug<BroadcastStack, BroadcastObserved>[] = [
  bug('broadcast-1', 'a round whose decision is late is skipped', () =>
    withTotal({
      event: (event, state) => {
        if (event.kind === 'indication' && event.indication.side === 'right')
          state.round = Math.max(state.round, Number(event.indication.indication.key));
        return event;
      },
    }),
  ),
  bug('broadcast-2', 'a node delivers what it proposed instead of what was decided', () =>
    withTotal({
      event: (event, { unordered }) => {
        if (event.kind !== 'indication' || event.indication.side !== 'right' || unordered.length === 0) return event;
        const { key, indication } = event.indication.indication;
        const value = unordered as Batch<string>;
        return { ...event, indication: { side: 'right', indication: { key, indication: { ...indication, value } } } };
      },
    }),
  ),
  bug('broadcast-3', 'a link never retransmits', () =>
    linked(layers(), mutate(link, { event: (event) => (event.kind === 'timeout' ? undefined : event) })),
  ),
];

function layers(top: Core<ShapeOf<typeof total>> = total) {
  return stack(top, beside(reliable<Envelope<string>>(), consensus<Batch<string>>()));
}

function withTotal(mutation: Mutation<ShapeOf<typeof total>>) {
  return linked(layers(mutate(total, mutation)), perfectLink());
}

/** The cast is safe: the cores differ only in their state types, which no property inspects. */
function bug(id: string, what: string, make: () => unknown): InjectedBug<BroadcastStack, BroadcastObserved> {
  return { id, what, inject: (simulation) => ({ ...simulation, core: make() as Core<BroadcastStack> }) };
}
