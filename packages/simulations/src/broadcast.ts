/**
 * Total-order broadcast, the tower that stands on most layers of the textbook: perfect links, best-effort and reliable
 * broadcast, failure and leader detection, epochs, consensus. A node that comes back takes no part: so progress hangs on a
 * majority that never crashed. The one order hangs on nothing.
 */
import { perfectLink, totalOrder } from '@troupe/broadcast';
import { type Core, linked, type NodeId, ticks } from '@troupe/protocol';
import { type ClientWorld, defineSimulation, type View } from '@troupe/sim';

export const tower = linked(totalOrder<string>(), perfectLink({ crashStop: true }));

export type Tower = typeof tower extends Core<infer S> ? S : never;

export interface BroadcastObserved {
  readonly said: string[];
  /** What the node that is furthest has delivered. */
  readonly order: string[];
  /** How many of these each node has delivered. */
  readonly delivered: Record<NodeId, number>;
  /** The first delivery that broke a promise. */
  wrong: string | null;
}

const MESSAGES = 3;
const PAUSE_TICKS_MAX = 100;
/** Shorter than some messages take: nodes that are up are suspected too. */
const PERIOD_TICKS = ticks(15);

export default defineSimulation<Tower, BroadcastObserved>({
  name: 'broadcast',
  core: tower,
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
  // As on threads: links lose nothing and keep their order, so that no timer is needed.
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

function speak(world: ClientWorld<Tower>): void {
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
  if (!said.includes(message)) observed.wrong ??= `${node} delivers ${message}, which nobody has said`;
  if (order.includes(message)) observed.wrong ??= `${node} delivers ${message} twice`;
  order.push(message);
}

const isThrough = (id: NodeId, { delivered, order }: BroadcastObserved): boolean => delivered[id] === order.length;

function isAhead(id: NodeId, of: NodeId | undefined, { delivered }: BroadcastObserved): boolean {
  return of !== undefined && (delivered[id] ?? 0) > (delivered[of] ?? 0);
}

function haveAgreed({ nodes, observed }: View<Tower, BroadcastObserved>): boolean {
  const correct = nodes.filter(({ isCorrect }) => isCorrect).map(({ id }) => id);
  if (2 * correct.length <= nodes.length) return true;
  const isDue = (message: string): boolean => correct.some((id) => message.startsWith(`${id}/`));
  return (
    correct.every((id) => isThrough(id, observed)) &&
    observed.said.every((message) => !isDue(message) || observed.order.includes(message))
  );
}
