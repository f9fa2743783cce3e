import type { Core, CoreShape, Event } from '@troupe/protocol';
import { mutate } from '@troupe/protocol/testing';
import type { InjectedBug } from '@troupe/sim';
import { ledgerOn, type Observed, type Stack } from './ledger.ts';

export type Bug = InjectedBug<Stack, Observed>;

export function bug(id: string, what: string, broadcast: object, faults = {}): Bug {
  return {
    id,
    what,
    inject: (simulation) => ({ ...simulation, core: ledgerOn(broadcast), faults: { ...simulation.faults, ...faults } }),
  };
}

/** Returns a core that takes each write for durable as soon as it has begun. */
export function withoutSync<S extends CoreShape>(core: Core<S>): Core<S> {
  return {
    ...core,
    step(state, event, out) {
      const events = 'token' in event ? [] : [event as Event<S>];
      const hasty = mutate(core, {
        out: () => ({
          persist(token, record) {
            out.persist(token, record);
            events.push({ kind: 'persisted', now: event.now, token } as Event<S>);
          },
        }),
      });
      for (const next of events) hasty.step(state, next, out);
    },
  };
}
