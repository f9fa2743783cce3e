/** How the earlier defaults infer the owner of a call to or from an actor. */

import type { Context } from '@troupe/actors';
import { Defaults } from '@troupe/actors/internal';
import { clientHost } from '@troupe/service-kit';
import type { Caller } from '@troupe/service-kit/internal';
import type { Sender } from '../parties.ts';

interface Gate extends Caller {
  readonly activation: Sender;
  readonly isHolding: boolean;
  send(send: () => void): void;
}

/** Gives a tell to an actor to the handler that the async context names. */
export function ambientGate(gate: Gate): ReturnType<Caller['sendGate']> {
  if (!gate.isHolding && !gate.isAbandoned) return undefined;
  const defer = (send: () => void): void => {
    if (gate.isHolding) gate.activation.kernel.use(Defaults).warn('tellOwner', { entity: gate.activation.type.name });
    gate.send(send);
  };
  return Object.assign(defer, { isRevoked: gate.isRevoked() });
}

/** Whether an actor, or a saga's step, may be waiting for a limiter. The ref of an idle actor was found in a cache. */
export function isWorkingActor(ambient: Caller, owner: object): boolean {
  const ctx = owner as Context;
  return ambient.legacy?.node.rule === 'inferred' && (ctx.suspended !== undefined || clientHost(ctx).sharesHandles);
}
