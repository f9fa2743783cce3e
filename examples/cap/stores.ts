/** Three stores behind one interface. The Raft and DHT members are the real protocol cores, on a simulated network. */
import { TestNetwork } from '@troupe/protocol/testing';
import { createRing, dht } from 'troupe/dht';
import { type CoreShape, type NodeId, nodeId } from 'troupe/protocol';
import { machineOf, raft, type StateMachine } from 'troupe/raft';

export const NODES: readonly NodeId[] = ['n1', 'n2', 'n3', 'n4', 'n5'].map(nodeId);
/** A client gives up after this many ticks. */
const TIMEOUT = 400;

export type Connected = (from: NodeId, to: NodeId) => boolean;

/** `client` is the node that the caller runs on. A failure or a timeout yields `undefined` or `false`. */
export interface Store {
  get(client: NodeId, key: string): string | undefined;
  put(client: NodeId, key: string, value: string): boolean;
  /** Lets time pass. */
  idle(ticks: number): void;
}

/** A map on n1. It serves exactly the clients that can reach n1. */
export function singleNode(connected: Connected): Store {
  const map = new Map<string, string>();
  const reaches = (client: NodeId): boolean => connected(client, nodeId('n1'));
  return {
    get: (client, key) => (reaches(client) ? (map.get(key) ?? '') : undefined),
    put: (client, key, value) => reaches(client) && map.set(key, value).has(key),
    idle() {},
  };
}

const mapMachine: StateMachine<Map<string, string>, [string, string], string, null, string> = {
  create: () => new Map(),
  apply(map, [key, value]) {
    map.set(key, value);
    return null;
  },
  query: (map, key) => map.get(key) ?? '',
  snapshot: (map) => new TextEncoder().encode(JSON.stringify([...map])),
  restore: (bytes) => new Map(JSON.parse(new TextDecoder().decode(bytes))),
};

/** Five voters with linearizable reads. */
export function raftGroup(connected: Connected): Store {
  const network = new TestNetwork(raft, {
    seed: 1,
    nodes: NODES.length,
    options: (self, nodes) => ({ self, nodes, cluster: 'cap' }),
    machine: () => machineOf(mapMachine),
  });
  network.connected = connected;
  return {
    get(client, key) {
      const reply = call(network, client, { kind: 'read', queries: [key], consistency: 'read-index' });
      return reply?.kind === 'read' ? (reply.answers[0] as string) : undefined;
    },
    put(client, key, value) {
      const request = { kind: 'propose', commands: [{ data: [key, value], bytes: value.length }] } as const;
      const reply = call(network, client, request);
      const leader = reply?.kind === 'refused' ? reply.leader : null;
      const isRedirected = leader !== null && connected(client, leader);
      return (isRedirected ? call(network, leader, request) : reply)?.kind === 'committed';
    },
    idle: (ticks) => network.run(ticks),
  };
}

/** Five members with N = 3 and R = W = 2 at the level `eventual`, where the last writer wins. */
export function eventualDht(connected: Connected): Store {
  const ring = createRing({ store: 'cap', partitions: 16 }, NODES);
  const network = new TestNetwork(dht, {
    seed: 1,
    nodes: NODES.length,
    options: (self, nodes) => ({ self, nodes, ring, retryTicks: 20, timeoutTicks: 200, antiEntropyTicks: 200 }),
  });
  network.connected = connected;
  const run = (
    client: NodeId,
    operation: { kind: 'get'; key: string } | { kind: 'put'; key: string; value: string },
  ) => {
    const reply = call(network, client, { kind: 'batch', operations: [operation], token: 0, epoch: ring.epoch });
    return reply?.kind === 'batch' ? reply.results[0] : undefined;
  };
  return {
    get(client, key) {
      const result = run(client, { kind: 'get', key });
      return result?.kind === 'read' ? String(result.values[0] ?? '') : undefined;
    },
    put: (client, key, value) => run(client, { kind: 'put', key, value })?.kind === 'written',
    idle: (ticks) => network.run(ticks),
  };
}

/** Sends a request to a node and advances virtual time until it replies or the client gives up. */
function call<S extends CoreShape>(
  network: TestNetwork<S>,
  node: NodeId,
  request: S['Request'],
): S['Reply'] | undefined {
  network.log.length = 0;
  const id = network.request(node, request);
  for (let waited = 0; waited < TIMEOUT; waited++) {
    network.run(1);
    for (const event of network.log) if (event.kind === 'reply' && event.id === id) return event.reply;
  }
  return undefined;
}
