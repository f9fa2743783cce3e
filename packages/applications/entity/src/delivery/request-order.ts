/**
 * Keeps the order of calls that are sent without waiting and may be retried. Each names its predecessor, and runs only if
 * the entity has applied that. Otherwise a call could overtake one that was lost with its node, and is about to be retried.
 */

import { entityError } from '../errors.ts';
import type { Origin } from '../routing/protocol.ts';
import type { Requests } from './requests.ts';

/** The handler and the request id of an earlier call. */
export type Predecessor = readonly [kind: string, requestId: string];

type OrderedOrigin = Origin & { readonly after?: Predecessor };

/** The key of the `Predecessor` in the options of an ask. */
export const AFTER: unique symbol = Symbol('after');

/** Marks the options of an ask that passes the held calls to its entity. */
export const OVERTAKES: unique symbol = Symbol('overtakes');

export const originAfter = (origin: Origin | undefined, after: Predecessor): OrderedOrigin => ({
  chain: undefined,
  context: undefined,
  ...origin,
  after,
});

/** Returns the error for a call whose predecessor has not been applied. */
export function orderError(requests: Requests | undefined, origin: OrderedOrigin | undefined): Error | undefined {
  if (origin?.after === undefined || requests?.find(...origin.after) !== undefined) return undefined;
  return outOfOrder();
}

/** Returns the error of a call whose predecessor has not been applied. */
export const outOfOrder = (): Error =>
  entityError('TROUPE_ENTITY_OUT_OF_ORDER', 'The call was not run, because an earlier one has not been applied.');
