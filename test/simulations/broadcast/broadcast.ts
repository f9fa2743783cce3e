/**
 * Simulates total-order broadcast with its whole protocol stack: perfect links, best-effort and reliable broadcast,
 * failure and leader detection, epochs and consensus. A restarted node does not participate, so progress needs a
 * majority that never crashed. The total order must hold under any faults.
 */
import { perfectLink, totalOrder } from '@troupe/broadcast';
import { type Core, linked, type NodeId, ticks } from '@troupe/protocol';
import { type ClientWorld, defineSimulation, type View } from '@troupe/sim';

export const broadcastStack = linked(totalOrder<string>(), perfectLink({ crashStop: true }));

export type BroadcastStack = typeof broadcastStack extends Core<infer S> ? S : never;

export interface BroadcastObserved {
  /** The messages that clients have broadcast. */
  readonly said: string[];
  /** The longest delivery sequence of any node. */
  readonly order: string[];
  /** How many messages of `order` each node has delivered. */
  readonly delivered: Record<NodeId, number>;
  /** Describes the first delivery that violated the property. */
  wrong: string | null;
}

const MESSAGES = 3;
const PAUSE_TICKS_MAX = 100;
/** Shorter than some message delays, so that live nodes are sometimes suspected. */
const PERIOD_TICKS = ticks(15);

export default defineSimulation<BroadcastStack, BroadcastObserved>({
  name: 'broadcast',
  core: broadcastStack,
  nodes: [2, 5],
  options: (self, nodes) => ({ self, nodes, periodTicks: PERIOD_TICKS }),
  safetyTicks: 500,
  livenessTicks: 5_000,
  clients: speak,
  observer: {
    init: (nodes) => ({ said: [], order: [], delivered: Object.fromEntries(nodes.map((id) => [id, 0])), wrong: null }),
    on: (observed, occurrence) => {
      if (occurrence.kind === 'request') observed.said.push(occurrence.request.message);
      if (occurrence.kind === 'indication') deliver(observed, occurrence.node, occurrence.indication.message);
    },
  },
  always: {
    'one order, of what was said, and nothing twice': ({ observed: { wrong } }) => wrong ?? true,
  },
  sometimes: {
    'all nodes deliver what all have said': ({ nodes, observed }) =>
      observed.order.length === MESSAGES * nodes.length && nodes.every(({ id }) => isThrough(id, observed)),
    'a message is delivered after the first node, which led, has crashed': ({ nodes, observed }) =>
      nodes[0]?.isUp === false && nodes.some(({ id }) => id !== nodes[0]?.id && isAhead(id, nodes[0]?.id, observed)),
  },
  eventually: {
    'correct nodes deliver what any has delivered, and what correct ones have said': haveAgreed,
  },
  // Links are lossless and FIFO, as between threads, so no timers are needed.
  exploration: {
    nodes: 2,
    requests: (nodes) => nodes.map((node) => ({ node, request: { kind: 'broadcast', message: `${node}/0` } })),
    fifo: true,
    timeouts: 0,
    instead: {
      sometimes: { 'somebody is ahead': ({ nodes, observed }) => nodes.some(({ id }) => !isThrough(id, observed)) },
      eventually: {},
      finally: {
        'all deliver all': ({ nodes, observed }) =>
          observed.order.length === observed.said.length && nodes.every(({ id }) => isThrough(id, observed)),
      },
    },
  },
});

function speak(world: ClientWorld<BroadcastStack>): void {
  for (const node of world.nodes) {
    const say = (number: number): void => {
      if (number === MESSAGES) return;
      world.after(world.choose(`pause of ${node}`, PAUSE_TICKS_MAX), () => {
        world.request(node, { kind: 'broadcast', message: `${node}/${number}` });
        say(number + 1);
      });
    };
    say(0);
  }
}

function deliver(observed: BroadcastObserved, node: NodeId, message: string): void {
  const { said, order, delivered } = observed;
  const place = delivered[node] ?? 0;
  delivered[node] = place + 1;
  if (place < order.length) {
    if (order[place] !== message) observed.wrong ??= `${node} delivers ${message} where another had ${order[place]}`;
    return;
  }
  if (!said.includes(message)) observed.wrong ??= `${node} delivers ${message}, which was never broadcast`;
  if (order.includes(message)) observed.wrong ??= `${node} delivers ${message} twice`;
  order.push(message);
}

const isThrough = (id: NodeId, { delivered, order }: BroadcastObserved): boolean => delivered[id] === order.length;

function isAhead(id: NodeId, of: NodeId | undefined, { delivered }: BroadcastObserved): boolean {
  return of !== undefined && (delivered[id] ?? 0) > (delivered[of] ?? 0);
}

function haveAgreed({ nodes, observed }: View<BroadcastStack, BroadcastObserved>): boolean {
  const correct = nodes.filter(({ isCorrect }) => isCorrect).map(({ id }) => id);
  if (2 * correct.length <= nodes.length) return true;
  const isDue = (message: string): boolean => correct.some((id) => message.startsWith(`${id}/`));
  return (
    correct.every((id) => isThrough(id, observed)) &&
    observed.said.every((message) => !isDue(message) || observed.order.includes(message))
  );
}
