/**
 * Detects a stable property, which stays true once it holds, by taking snapshots until one shows it. A property that
 * holds in a snapshot holds from the snapshot's end onwards. A property that held at its start is visible in it (Chandy
 * and Lamport, 1985, section 4).
 */
import type { CoreShape, NodeId } from 'troupe/protocol';
import type { ClientWorld } from 'troupe/sim';
import type { GlobalSnapshot, SnapshotReply, TakeSnapshot, WithSnapshots } from 'troupe/snapshot';

export const TAKE: TakeSnapshot = { kind: 'take-global-snapshot' };

/** The maximum number of ticks between snapshots. */
const PAUSE_MAX = 20;

/** Takes snapshots in the simulator, from random nodes, until `isFound` returns true. */
export function watch<S extends CoreShape>(
  world: ClientWorld<WithSnapshots<S>>,
  isFound: (snapshot: GlobalSnapshot<S['State'], S['Message']>) => boolean,
): void {
  const take = (): void => {
    const initiator = world.nodes[world.choose('initiator', world.nodes.length)] as NodeId;
    world.request(initiator, TAKE, (reply) => {
      const snapshot = snapshotIn<S['State'], S['Message']>(reply);
      if (snapshot === undefined || !isFound(snapshot)) again();
    });
  };
  const again = (): void => world.after(1 + world.choose('pause between snapshots', PAUSE_MAX), take);
  again();
}

/** Yields snapshots of a running group indefinitely, with each member as the initiator in turn. */
export async function* snapshotsBy<State, Message>(
  members: Iterable<{ readonly ask: { request(request: TakeSnapshot): Promise<unknown> } }>,
): AsyncGenerator<GlobalSnapshot<State, Message>> {
  const all = [...members];
  for (;;)
    for (const member of all) {
      const snapshot = snapshotIn<State, Message>(await member.ask.request(TAKE));
      if (snapshot !== undefined) yield snapshot;
    }
}

/** Returns the snapshot in a reply, or undefined if it was aborted or the reply is of another kind. */
export function snapshotIn<State, Message>(reply: unknown): GlobalSnapshot<State, Message> | undefined {
  const { kind, snapshot } = reply as Partial<SnapshotReply<State, Message> & { snapshot: unknown }>;
  return kind === 'global-snapshot' ? (snapshot as GlobalSnapshot<State, Message>) : undefined;
}
