/** The control messages of the receptionist. */

import type { MessageSpecs } from '../nodes/control.ts';
import { listOf, ownRef, record, text } from '../nodes/control-check.ts';
import { isCount, MAIN_NODE, TIE } from '../nodes/wire.ts';
import { type ActorRef, isRef } from '../send/ref.ts';
import type { Receptionist } from './receptionist.ts';

/** The actors registered for a key. A list with a higher version is newer. */
export interface Offers {
  readonly version: number;
  readonly refs: readonly ActorRef[];
}

export type OfferMessage =
  | { readonly op: 'offer' | 'withdraw'; readonly key: string; readonly ref: ActorRef }
  | { readonly op: 'find-offers' | 'watch-offers' | 'unwatch-offers'; readonly key: string }
  | { readonly op: 'offers'; readonly key: string; readonly offers: Offers };

const keyed = ['key', text] as const;
const offer = { fields: [keyed, ['ref', ownRef]], kind: TIE } as const;
const isOffers = record([
  ['version', isCount],
  ['refs', listOf(isRef)],
]);

export function offerMessages(receptionist: Receptionist): MessageSpecs<OfferMessage> {
  return {
    offer: { ...offer, handle: (_from, { key, ref }) => receptionist.offerHere(key, ref) },
    withdraw: { ...offer, handle: (_from, { key, ref }) => receptionist.withdrawHere(key, ref) },
    'find-offers': { fields: [keyed], reply: listOf(isRef), handle: (_from, { key }) => receptionist.findHere(key) },
    'watch-offers': { fields: [keyed], reply: isOffers, handle: (from, { key }) => receptionist.watchFrom(from, key) },
    'unwatch-offers': { fields: [keyed], handle: (from, { key }) => receptionist.unwatchFrom(from, key) },
    offers: {
      fields: [keyed, ['offers', isOffers]],
      handle: (from, { key, offers }) => {
        if (from === MAIN_NODE) receptionist.learn(key, offers);
      },
    },
  };
}
