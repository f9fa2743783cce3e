/** The application and the properties that the simulations of all crash-recovery broadcasts share. */

import type { DurableBroadcastIndication, DurableBroadcastReply, DurableBroadcastRequest } from '@troupe/broadcast';
import {
  type AnyShape,
  type Core,
  type NodeId,
  type RequestId,
  type Shape,
  type StackOf,
  stack,
} from '@troupe/protocol';
import { DURABILITY_FAULTS, type Observer, type Simulation, type View } from '@troupe/sim';

const POSTS = 40;
const LOG_LIMITS = [64, 4, 12] as const;

type Ledger = Shape<{
  State: { posts: number[] };
  Token: RequestId;
  Request: number;
  Reply: DurableBroadcastReply;
  Indication:
    | { readonly kind: 'posted'; readonly post: number; readonly seen: readonly number[] }
    | { readonly kind: 'deliver' | 'restore'; readonly posts: readonly number[] };
  LowerRequest: DurableBroadcastRequest<number, number[]>;
  LowerReply: DurableBroadcastReply;
  LowerIndication: DurableBroadcastIndication<number, number[]>;
}>;

/** Lists the posts that it receives. It stores nothing itself. */
const ledger: Core<Ledger> = {
  name: 'ledger',
  init: () => ({ posts: [] }),
  step(state, event, out) {
    if (event.kind === 'request') {
      out.indicate({ kind: 'posted', post: event.request, seen: [...state.posts] });
      out.request({ kind: 'broadcast', message: event.request }, event.id as RequestId);
    } else if (event.kind === 'replied') out.reply(event.token, event.reply);
    if (event.kind !== 'indication' || event.indication.kind === 'rejected') return;
    const { indication } = event;
    state.posts = indication.kind === 'restore' ? indication.state : [...state.posts, indication.message];
    out.indicate({ kind: indication.kind, posts: state.posts });
    if (indication.kind === 'deliver' && indication.isCheckpointDue)
      out.request({ kind: 'checkpoint', index: indication.index, state: state.posts });
  },
};

/** A ledger on a broadcast. */
export type Stack = StackOf<Ledger, AnyShape>;

export const ledgerOn = (broadcast: object): Core<Stack> => stack(ledger, broadcast as never) as never;

interface Post {
  readonly origin: NodeId;
  /** The position among all posts, in the order in which their origins received them. */
  readonly number: number;
  readonly seen: readonly number[];
}

/** The history of a run. */
export interface Observed {
  readonly posts: Map<number, Post>;
  /** By node: its unanswered posts. */
  readonly pending: Map<NodeId, Map<RequestId, number>>;
  readonly accepted: Map<number, NodeId>;
  readonly rejected: Set<number>;
  /** By node: the longest list of deliveries of any of its incarnations. */
  readonly delivered: Map<NodeId, readonly number[]>;
  changed: string | undefined;
  hasRestored: boolean;
  hasSkipped: boolean;
}

const agree = (a: readonly number[], b: readonly number[]): boolean => a.every((post, at) => post === (b[at] ?? post));

const observer: Observer<Stack, Observed> = {
  init: (nodes) => ({
    posts: new Map(),
    pending: new Map(nodes.map((id) => [id, new Map()])),
    accepted: new Map(),
    rejected: new Set(),
    delivered: new Map(),
    changed: undefined,
    hasRestored: false,
    hasSkipped: false,
  }),
  on(observed, occurrence) {
    const { node } = occurrence;
    const pending = observed.pending.get(node) as Map<RequestId, number>;
    if (occurrence.kind === 'request') pending.set(occurrence.id, occurrence.request);
    else if (occurrence.kind === 'crash') pending.clear();
    else if (occurrence.kind === 'indication') onIndication(observed, node, occurrence.indication);
    if (occurrence.kind !== 'reply') return;
    const post = pending.get(occurrence.id) as number;
    pending.delete(occurrence.id);
    if (occurrence.reply.kind === 'accepted') observed.accepted.set(post, node);
    else observed.rejected.add(post);
  },
};

function onIndication(observed: Observed, node: NodeId, indication: Ledger['Indication']): void {
  const { posts, delivered } = observed;
  if (indication.kind === 'posted')
    return void posts.set(indication.post, { origin: node, number: posts.size, seen: indication.seen });
  const before = delivered.get(node) ?? [];
  const isLonger = indication.posts.length > before.length;
  if (!agree(before, indication.posts)) observed.changed = `${node} had [${before}], and has [${indication.posts}]`;
  if (isLonger) delivered.set(node, indication.posts);
  if (indication.kind === 'restore') observed[isLonger ? 'hasSkipped' : 'hasRestored'] = true;
}

type Check = (view: View<Stack, Observed>) => boolean | string;

/** Checks each delivery of each node against the deliveries before it. */
const eachDelivery =
  (holds: (post: number, earlier: readonly number[], observed: Observed) => boolean): Check =>
  ({ observed }) => {
    for (const [node, posts] of observed.delivered) {
      const wrong = posts.find((post, at) => !holds(post, posts.slice(0, at), observed));
      if (wrong !== undefined) return `${node} delivered ${wrong} in [${posts}]`;
    }
    return true;
  };

const isFifo = eachDelivery((post, earlier, { posts }) => {
  const { origin, number } = posts.get(post) as Post;
  return earlier.map((each) => posts.get(each) as Post).every((each) => each.origin !== origin || each.number < number);
});
const isCausal = eachDelivery((post, earlier, { posts }) =>
  (posts.get(post) as Post).seen.every((cause) => earlier.includes(cause)),
);
const isTotal: Check = ({ observed: { delivered } }) =>
  delivered.values().every((a) => delivered.values().every((b) => agree(a, b)));

/** Without a quorum, a post may be only on the disks of members that stay down. */
const isComplete =
  (hasQuorum: boolean): Check =>
  ({ nodes, observed }) => {
    const up = nodes.filter(({ isUp }) => isUp);
    const sources = (hasQuorum ? nodes : up).map(({ id }) => id);
    const accepted = [...observed.accepted].flatMap(([post, origin]) => (sources.includes(origin) ? [post] : []));
    const expected = [...accepted, ...sources.flatMap((id) => observed.delivered.get(id) ?? [])];
    for (const { id, state } of up) {
      const missing = expected.find((post) => !state.layers[0].posts.includes(post));
      if (missing !== undefined) return `${id} lacks ${missing}`;
    }
    return true;
  };

const areLogsCompacted =
  (hasQuorum: boolean): Check =>
  ({ nodes }) =>
    (!hasQuorum && nodes.some(({ isUp }) => !isUp)) ||
    nodes.every(({ isUp, state, durable }) => {
      const { entries, limits } = state.layers[1].log;
      const stored = durable?.[1]?.entries ?? [];
      return !isUp || Math.max(entries.length, stored.length) < limits.entries;
    });

/** Returns the simulation of a broadcast under crashes, power losses, torn and failed writes, and a lossy network. */
export function ledgerSimulation(
  broadcast: { readonly name: string },
  order: 'fifo' | 'causal' | 'total',
): Simulation<Stack, Observed> {
  const hasQuorum = order === 'total';
  return {
    name: broadcast.name,
    core: ledgerOn(broadcast),
    nodes: [3, 5],
    options: (self, nodes, draw) => ({
      self,
      nodes,
      retransmitTicks: 20,
      electionTimeoutTicks: 80,
      logEntriesMax: LOG_LIMITS[draw('log limit', LOG_LIMITS.length)],
    }),
    faults: DURABILITY_FAULTS,
    livenessTicks: 1_500,
    clients(world) {
      for (let post = 0; post < POSTS; post++)
        world.after(world.choose('time', 1_200), () => {
          const node = world.nodes[world.choose('node', world.nodes.length)] as NodeId;
          world.request(node, post, ({ kind }) => kind === 'accepted' && world.completed());
        });
    },
    observer,
    always: {
      'a restart replays the same deliveries': ({ observed }) => observed.changed ?? true,
      'logs are bounded': ({ nodes }) =>
        nodes.every(({ state }) => {
          const { entries, limits } = state.layers[1].log;
          return entries.length <= (nodes.length + 1) * limits.entries;
        }),
    },
    finally: {
      'a message is delivered at most once, and never after its rejection': eachDelivery(
        (post, earlier, { posts, rejected }) => posts.has(post) && !rejected.has(post) && !earlier.includes(post),
      ),
      'deliveries are in FIFO order': isFifo,
      ...(order !== 'fifo' && { 'deliveries are in causal order': isCausal }),
      ...(hasQuorum && { 'deliveries are in one order': isTotal }),
      'running members have every accepted or delivered message': isComplete(hasQuorum),
      'every broadcast is answered': ({ observed }) => observed.pending.values().every(({ size }) => size === 0),
      'logs are compacted': areLogsCompacted(hasQuorum),
    },
    sometimes: {
      'a member restarts from a checkpoint': ({ observed }) => observed.hasRestored,
      'a full log rejects a broadcast': ({ observed }) => observed.rejected.size > 0,
      ...(hasQuorum && { 'a member catches up from the checkpoint of another': ({ observed }) => observed.hasSkipped }),
    },
  };
}
