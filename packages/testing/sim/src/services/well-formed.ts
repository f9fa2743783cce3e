/** A property for cores that validate their messages. Retries and fallbacks would hide a check that is too strict. */
import type { CoreShape } from '@troupe/protocol';
import type { View } from '../view.ts';
import type { CoreNode } from '../world/core-node.ts';

const MALFORMED = /malformed|invalid message/;

/** It holds only without Byzantine nodes. The explorer does not record the reasons, so it checks nothing there. */
export const WELL_FORMED = {
  'no node rejects the message of a peer as malformed': ({ nodes }: View<CoreShape, unknown>): true | string => {
    for (const { id, newIgnoreReason: reason } of nodes as readonly Partial<CoreNode<CoreShape>>[])
      if (reason !== undefined && MALFORMED.test(reason)) return `${id} has ignored a message: ${reason}`;
    return true;
  },
} as const;
