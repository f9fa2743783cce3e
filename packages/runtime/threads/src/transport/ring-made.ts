/** Validates a ring announcement, which arrives through a port from another thread. */

import { MessagePort } from 'node:worker_threads';
import { DATA, REPLY } from '@troupe/actors';
import { TroupeError } from '@troupe/protocol';
import type { RingMemory } from '../ring/index.ts';
import { assertRingMemory } from '../ring/memory.ts';
import type { RingMade } from './outbound-lane.ts';

const ID_LENGTH_MAX = 64;

/** Ring ids start with the writer's node index, so that no node can claim another node's rings. */
export const isRingIdOf = (node: number, id: unknown): id is string =>
  typeof id === 'string' && id.length <= ID_LENGTH_MAX && id.startsWith(`${node}/`);

/** Validates an announcement from the node `from`. @throws TROUPE_RING_MEMORY_INVALID */
export function checkRingMade(from: number, message: unknown): RingMade {
  const { lane, memory, outOfBand, id, survives } = message as Partial<Record<keyof RingMade, unknown>>;
  const sound =
    (lane === DATA || lane === REPLY) &&
    isMemory(memory) &&
    outOfBand instanceof MessagePort &&
    isRingIdOf(from, id) &&
    (survives === undefined || isSurvival(survives));
  if (!sound) {
    throw new TroupeError(
      'TROUPE_RING_MEMORY_INVALID',
      `Node ${from} announced a ring without a valid lane, id, memory and port.`,
    );
  }
  assertRingMemory(memory);
  return message as RingMade;
}

/** A redelivering ring must have both its shape log and its spill area. */
function isMemory(memory: unknown): memory is RingMemory {
  if (typeof memory !== 'object' || memory === null) return false;
  const { shapes, spill } = memory as Partial<RingMemory>;
  return (shapes === undefined) === (spill === undefined);
}

function isSurvival(survives: unknown): boolean {
  if (typeof survives !== 'object' || survives === null) return false;
  const { asksSince } = survives as { readonly asksSince?: unknown };
  return asksSince === undefined || Number.isInteger(asksSince);
}
