/**
 * What a restore needs to know about an actor beyond its `ActorSnapshot`, above all its position among other actors.
 * Releases before 0.6 neither record nor read it, so every part is optional.
 */

import type { Cell } from '../cell/cell.ts';
import type { Milliseconds } from '../host/host.ts';
import type { Kernel } from '../kernel/kernel.ts';
import type { OverflowRule } from '../mailbox/mailbox-policy.ts';
import { Receptionist } from '../naming/receptionist.ts';
import type { ActorRef } from '../send/ref.ts';
import { RemoteChild } from '../supervision/remote-child.ts';
import type { NodeNumbers } from './node-numbers.ts';

/**
 * A list of ranks has one for each entry of the `ActorSnapshot` list with the same name. Ranks order the entries of all
 * actors on a node, and those of `offers` order the actors that share a key.
 *
 * @internal
 */
export interface ActorDetails {
  /** For a remote child: the id of the last local sibling that started before it, and its rank among the remote ones. */
  readonly start?: readonly [after: number, rank: number];
  readonly offers?: readonly number[];
  readonly topics?: readonly number[];
  readonly monitors?: readonly number[];
  readonly watches?: readonly number[];
  readonly timers?: readonly TimerDetails[];
  /** For each queued `down` and `exit` signal, the number of messages ahead of it, including those of timers. */
  readonly notices?: readonly number[];
  /** The number of timer names that the incarnation has generated. */
  readonly timerSerial?: number;
  /** The `mailbox.overflow` option of its spawn. */
  readonly overflow?: OverflowRule;
  /** Set if its handler was suspended and its definition had no `resume`. Releases before 0.9 do not record it. */
  readonly lacksResume?: true;
}

/** @internal */
export interface TimerDetails {
  readonly name: string;
  /** The time until the timer next fires. It is negative if the timer is late. */
  readonly due: Milliseconds;
  /** Orders timers that are due together. */
  readonly rank: number;
  /** The positions of its messages in the mailbox, which count those of all timers. */
  readonly queued: readonly number[];
}

/** @internal */
export interface DetailsOfActor extends ActorDetails {
  readonly node: string;
  readonly id: number;
}

/**
 * The order of actors in a node's own tables. The lists are flat, because they may be long.
 *
 * @internal
 */
export interface NodeOrder {
  /** The remote children in start order, as triples of node, id and `after`. */
  readonly children: readonly number[];
  /** For each receptionist key with several actors: pairs of node and id, in registration order. */
  readonly offers: readonly { readonly key: string; readonly actors: readonly number[] }[];
}

/** The rank of an entry whose position was not recorded. Such entries come last, and keep their order. */
export const UNRANKED: number = Number.MAX_SAFE_INTEGER;

/** Sorts in place. */
export const byRank = <T extends { readonly rank: number }>(entries: T[]): T[] =>
  entries.sort((a, b) => a.rank - b.rank);

/** Call it at the snapshot's instant. Unlike actors, these tables are not copied before they change. */
export function nodeOrderOf(kernel: Kernel, nodes: NodeNumbers): NodeOrder {
  const children: number[] = [];
  for (const first of kernel.remoteChildren.all()) {
    if (first.previous instanceof RemoteChild) continue;
    const after = first.previous === undefined ? 0 : kernel.refs.idOf(first.previous as Cell);
    for (let child: unknown = first; child instanceof RemoteChild; child = child.next) {
      const node = nodes.of(child.ref.nodeIndex);
      if (node !== undefined) children.push(node, child.ref.id, after);
    }
  }
  const offers: NodeOrder['offers'][number][] = [];
  for (const [key, refs] of kernel.use(Receptionist).registrations())
    if (refs.size > 1) offers.push({ key, actors: addressesOf(refs, nodes) });
  return { children, offers };
}

function addressesOf(refs: Iterable<ActorRef>, nodes: NodeNumbers): number[] {
  const addresses: number[] = [];
  for (const { nodeIndex, id } of refs) {
    const node = nodes.of(nodeIndex);
    if (node !== undefined) addresses.push(node, id);
  }
  return addresses;
}
