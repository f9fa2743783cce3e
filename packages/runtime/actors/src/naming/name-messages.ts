/** The control messages with which nodes use the main node's table of names. */

import type { MessageSpecs } from '../nodes/control.ts';
import { asked, flag, optional, ownRef, text } from '../nodes/control-check.ts';
import { isCount, TIE } from '../nodes/wire.ts';
import { type ActorRef, isRef } from '../send/ref.ts';
import type { Names } from './names.ts';

export type NameMessage =
  | { readonly op: 'name-claim'; readonly name: string; readonly supervisor: number }
  | { readonly op: 'name-release'; readonly name: string; readonly claim: number }
  | { readonly op: 'name-find'; readonly name: string; readonly orAwaited?: boolean }
  | { readonly op: 'name-awaited'; readonly name: string; readonly ref: ActorRef; readonly isAwaited: boolean }
  | { readonly op: 'name-forgo'; readonly name: string; readonly ref: ActorRef }
  | { readonly op: 'name-bind'; readonly name: string; readonly ref: ActorRef; readonly claim: number };

const named = ['name', text] as const;

export function nameMessages(names: Names): MessageSpecs<NameMessage> {
  return {
    'name-claim': {
      fields: [...asked, named, ['supervisor', isCount]],
      reply: isCount,
      handle: (from, { name, supervisor }) => names.claimHere(name, from, supervisor),
    },
    'name-bind': {
      fields: [named, ['ref', ownRef], ['claim', isCount]],
      kind: TIE,
      handle: (_from, { name, ref, claim }) => names.bindHere(name, ref, claim),
    },
    'name-release': {
      fields: [named, ['claim', isCount]],
      kind: TIE,
      handle: (from, { name, claim }) => names.releaseFrom(name, from, claim),
    },
    'name-forgo': {
      fields: [named, ['ref', isRef]],
      kind: TIE,
      handle: (from, { name, ref }) => names.releaseNameFor(name, ref, from),
    },
    'name-find': {
      fields: [named, ['orAwaited', optional(flag)]],
      reply: optional(isRef),
      handle: (_from, { name, orAwaited = false }) => names.findHere(name, orAwaited),
    },
    'name-awaited': {
      fields: [named, ['ref', isRef], ['isAwaited', flag]],
      kind: TIE,
      handle: (from, { name, ref, isAwaited }) => names.setAwaitedFrom(name, ref, isAwaited, from),
    },
  };
}
