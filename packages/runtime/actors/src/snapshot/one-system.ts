/** Adapts a snapshot that was taken in a cluster to the single system that restores it. */

import { ActorAddress } from './actor-address.ts';
import { isExternal } from './node-numbers.ts';
import type { ActorSnapshot, ChannelOfNodes, MessageInFlight, SystemSnapshot } from './system-snapshot.ts';

const isOfCluster = ({ nodes }: SystemSnapshot): boolean => nodes.some((node) => node.process !== undefined);

/** Returns the protocol members that could damage a live group if they were restored. */
export function unsafeMembers(snapshot: SystemSnapshot, isJoining: boolean): ActorSnapshot[] {
  return snapshot.actors.filter(({ core, argument }) => {
    if (core === undefined) return false;
    // A cluster snapshot omits an argument that holds private keys, and the member cannot run without it.
    if (argument === undefined) return true;
    // A copy of a cluster must not write to the stores of the original.
    if (!core.isInMemory) return isOfCluster(snapshot);
    // A member in memory has forgotten what it promised its peers after the snapshot.
    return isJoining && core.process?.peers.values().some(({ node }) => isExternal(node));
  });
}

/**
 * Moves what belonged to the main node of each process to that of the new system. A name that several processes used
 * becomes `process/name`.
 */
export function inOneSystem(snapshot: SystemSnapshot, main: string): SystemSnapshot {
  if (!isOfCluster(snapshot)) return snapshot;
  const processes = new Map(snapshot.nodes.map((node) => [node.name, node.process]));
  const byName = Map.groupBy(snapshot.actors, ({ name }) => name);
  const actors = snapshot.actors.map((actor) =>
    actor.name === undefined || byName.get(actor.name)?.length === 1
      ? actor
      : { ...actor, name: `${processes.get(actor.node)}/${actor.name}` },
  );
  const topLevel = new Set(actors.flatMap(({ node, id, parent }) => (parent === undefined ? `${node}/${id}` : [])));
  const reroute = (channel: ChannelOfNodes, message: MessageInFlight): ChannelOfNodes[] => {
    const { from, to } = channel;
    const same = { ...channel, messages: [message] };
    if (message.type !== 'control') return [same];
    const { id, topic, payload, except = [] } = message.message as Readonly<Record<string, unknown>>;
    switch (message.op) {
      // The actors' own records have their registrations.
      case 'offer':
      case 'withdraw':
        return [];
      case 'child-ended':
        return [topLevel.has(`${from}/${id}`) ? { ...same, to: main } : same];
      case 'child-discard':
        return [topLevel.has(`${to}/${id}`) ? { ...same, from: main } : same];
      case 'cluster-publish':
        return actors
          .filter(({ node, topics }) => topics.length > 0 && processes.get(node) === processes.get(to))
          .filter(({ node }) => !(except as readonly string[]).includes(node))
          .map((actor) => ({ from, to: actor.node, lane: 'messages', messages: publications(actor, topic, payload) }));
      default:
        return [same];
    }
  };
  const channels = snapshot.channels.flatMap((channel) =>
    channel.lane === 'messages' ? channel : channel.messages.flatMap((message) => reroute(channel, message)),
  );
  return { ...snapshot, actors, channels };
}

function publications(
  { node, id, definition, name, topics }: ActorSnapshot,
  topic: unknown,
  payload: unknown,
): MessageInFlight[] {
  const to = new ActorAddress(node, id, definition, name);
  return topics
    .filter((each) => each.topic === topic)
    .map(({ kind }) => ({ type: 'message', to, kind, payload, sender: undefined, wants: 'nothing' }));
}
