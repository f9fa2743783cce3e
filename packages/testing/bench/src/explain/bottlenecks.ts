/**
 * Names what has limited a benchmark. The rules compare shares of elapsed time and not of CPU time, so a thread that
 * must share its CPU core with other processes still counts as busy.
 */

import { duration, percent } from '../format.ts';
import {
  type ActorFigures,
  type Bottleneck,
  type Breakdown,
  LIBRARY,
  type NodeFigures,
  type StoreFigures,
} from './explanation.ts';

/** A part that is busy for less than this share of the time limits nothing. */
const BUSY = 0.5;
/** On a thread as busy as this, handlers await the thread itself, or compute after their `await`. */
const SATURATED = 0.9;
/** One actor with this share of a node's handler time makes the node busy alone. */
const DOMINANT = 0.6;
/** A store that batches is always syncing, even on a fast disk. It matters if a sync is this share of an operation. */
const SYNC_SHARE_OF_LATENCY = 0.2;
const MAIN = 'main';

const list = (names: readonly string[]): string => new Intl.ListFormat('en').format(names);

const busyShareOf = (nodes: readonly NodeFigures[], name: string): number =>
  nodes.find(({ node }) => node === name)?.busyShare ?? 0;

export function bottlenecksOf(breakdown: Breakdown): Bottleneck[] {
  const all = [disk, threads, awaitingActors, pausedActors, pool].flatMap((rule) => rule(breakdown));
  return all.sort((a, b) => b.share - a.share);
}

/** Returns the stores whose syncs limit their node. */
function slowStores({ stores, nodes, latencyP50Microseconds }: Breakdown): StoreFigures[] {
  return stores.filter(({ node, diskShare, meanMicroseconds }) => {
    const { busyShare = 0, handlerShare = 0 } = nodes.find((each) => each.node === node) ?? {};
    // A thread that computes notices the end of a sync late. A thread that polls during a sync only looks busy.
    if (diskShare < BUSY || (handlerShare >= BUSY && busyShare >= diskShare)) return false;
    // An operation of a protocol waits for several syncs in a row, so each may be short and yet keep the node waiting.
    const isPartlyIdle = busyShare >= BUSY && busyShare < SATURATED;
    return isPartlyIdle || meanMicroseconds >= SYNC_SHARE_OF_LATENCY * latencyP50Microseconds;
  });
}

function disk(breakdown: Breakdown): Bottleneck[] {
  const { latencyP50Microseconds } = breakdown;
  const slow = slowStores(breakdown);
  const [first] = slow;
  if (first === undefined) return [];
  const text = `The disk: the store ${first.store} waited for it ${percent(first.diskShare)} of the time. A sync took ${duration(first.meanMicroseconds)}, and an operation ${duration(latencyP50Microseconds)}. More operations in flight would share each sync.`;
  return [{ kind: 'disk', subjects: slow.map(({ store }) => store), share: first.diskShare, text }];
}

function threads(breakdown: Breakdown): Bottleneck[] {
  const { nodes, actors } = breakdown;
  const waiting = new Set(slowStores(breakdown).map(({ node }) => node));
  const workers = nodes.filter(({ node }) => node !== MAIN);
  const balanced: NodeFigures[] = [];
  const found = nodes.flatMap((figures): Bottleneck | [] => {
    const { node, busyShare, handlerShare, calls } = figures;
    if (busyShare < BUSY) return [];
    if (node === MAIN && handlerShare < busyShare / 2) {
      const text = `The main thread: it was busy ${percent(busyShare)} of the time, mostly outside handlers. The benchmark's callers and the clients of services run there.`;
      return { kind: 'callers', subjects: [node], share: busyShare, text };
    }
    if (calls === 0 || waiting.has(node)) return [];
    const idle = workers.filter((other) => hasLittleWork(other, figures)).map((other) => other.node);
    if (idle.length === 0 && workers.length > 1 && node !== MAIN) {
      balanced.push(figures);
      return [];
    }
    const own = actors.filter((actor) => actor.node === node).sort((a, b) => b.runningShare - a.runningShare);
    const [top] = own;
    return top !== undefined && top.runningShare >= DOMINANT * handlerShare
      ? hotActor(top, figures, breakdown)
      : busyThread(figures, own, idle);
  });
  if (balanced.length === 0) return found;
  const subjects = balanced.map(({ node }) => node);
  const share = balanced.reduce((sum, { busyShare }) => sum + busyShare, 0) / balanced.length;
  const text = `The worker threads: ${list(subjects)} ${subjects.length === 1 ? 'was' : 'were'} busy ${percent(share)} of the time, and no node has much less work. Use --profile to see what they do.`;
  return [...found, { kind: 'all-threads', subjects, share, text }];
}

/** A node that polls for a few messages looks busy, so its calls are compared too. */
const hasLittleWork = (node: NodeFigures, busy: NodeFigures): boolean =>
  node.busyShare < busy.busyShare / 2 || (node.calls < busy.calls / 4 && node.handlerShare < busy.handlerShare / 4);

function hotActor(actor: ActorFigures, figures: NodeFigures, breakdown: Breakdown): Bottleneck {
  const { node, busyShare, handlerShare } = figures;
  const text = `One actor: ${actor.actor} (${actor.definition}) took ${percent(actor.runningShare / handlerShare)} of the handler time on ${node}, which was busy ${percent(busyShare)} of the time.${waitOf(actor)} ${adviceFor(actor, figures, breakdown)}`;
  return { kind: 'actor', subjects: [actor.actor], share: busyShare, text };
}

function adviceFor(actor: ActorFigures, { node, handlerShare }: NodeFigures, { stores, handlers }: Breakdown): string {
  const store = stores.find((each) => each.node === node && each.diskShare >= BUSY);
  if (store !== undefined && handlerShare < BUSY)
    return `Handlers ran for only ${percent(handlerShare)} of the time, and the store ${store.store} waited for the disk ${percent(store.diskShare)} of it. Compare with --storage memory to see what the disk costs.`;
  if (!actor.isMember) return 'An actor runs on one thread, so divide its work among several.';
  const busiest = handlers.find(({ definition }) => definition === actor.definition)?.handler;
  const where = busiest === LIBRARY ? 'outside your handlers' : `in the handler ${busiest}`;
  return `It is a member of a protocol, which spends the most time ${where}. Use --profile to see what it does, or spread the data over several groups.`;
}

function busyThread(figures: NodeFigures, own: readonly ActorFigures[], idle: readonly string[]): Bottleneck {
  const { node, busyShare, actors } = figures;
  const mostly = own[0] === undefined ? '' : `, led by those of ${own[0].definition}`;
  const advice =
    idle.length === 0
      ? 'Raise --nodes.'
      : `${list(idle)} had little to do. Spread the actors over the nodes, for example with the option node of spawn.`;
  const text = `One thread: ${node} was busy ${percent(busyShare)} of the time with ${actors} actors${mostly}. ${advice}`;
  return { kind: 'thread', subjects: [node], share: busyShare, text };
}

/** An actor that awaits leaves its thread idle, but handles no other message. */
function awaitingActors({ actors, nodes }: Breakdown): Bottleneck[] {
  const blocked = actors.filter(
    ({ node, awaitingShare, waitMicroseconds, meanMicroseconds }) =>
      awaitingShare >= BUSY && (waitMicroseconds ?? 0) > meanMicroseconds && busyShareOf(nodes, node) < SATURATED,
  );
  const [first] = blocked;
  if (first === undefined) return [];
  const text = `An actor that awaits: ${first.actor} (${first.definition}) spent ${percent(first.awaitingShare)} of the time in handlers after an await.${waitOf(first)}${othersOf(blocked)} An actor handles one message at a time, so use more actors or ctx.later.`;
  return [{ kind: 'actor', subjects: blocked.map(({ actor }) => actor), share: first.awaitingShare, text }];
}

/** An actor takes no message while it has as many pending replies as its mailbox's capacity, so more callers only wait. */
function pausedActors({ actors }: Breakdown): Bottleneck[] {
  const paused = actors.filter(({ pausedShare }) => pausedShare >= BUSY);
  const [first] = paused;
  if (first === undefined) return [];
  const text = `An actor with pending replies: ${first.actor} (${first.definition}) was paused ${percent(first.pausedShare)} of the time, because it had as many unfinished calls of ctx.later as its mailbox holds messages.${waitOf(first)}${othersOf(paused)} Make that work faster, raise mailbox.capacity, or use more actors.`;
  return [{ kind: 'actor', subjects: paused.map(({ actor }) => actor), share: first.pausedShare, text }];
}

function pool({ pool: figures }: Breakdown): Bottleneck[] {
  if (figures === null || figures.busyShare < BUSY) return [];
  const text = `The task pool: its threads were busy ${percent(figures.busyShare)} of the time. A task waited ${duration(figures.waitMicroseconds)} for one.`;
  return [{ kind: 'pool', subjects: [], share: figures.busyShare, text }];
}

const othersOf = ({ length }: readonly ActorFigures[]): string =>
  length > 1 ? ` Actors with the same problem: ${length}.` : '';

const waitOf = ({ waitMicroseconds }: ActorFigures): string =>
  waitMicroseconds === null ? '' : ` Its messages waited ${duration(waitMicroseconds)}.`;
