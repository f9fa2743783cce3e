/**
 * Names what has limited a benchmark. The rules compare shares of elapsed time and not of CPU time, so a thread that
 * must share its CPU core with other processes still counts as busy.
 */

import { duration, percent } from '../format.ts';
import type { ActorFigures, Bottleneck, Breakdown, NodeFigures } from './explanation.ts';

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
  const all = [disk, threads, awaitingActors, pool].flatMap((rule) => rule(breakdown));
  return all.sort((a, b) => b.share - a.share);
}

function disk({ stores, nodes, latencyP50Microseconds }: Breakdown): Bottleneck[] {
  const slow = stores.filter(
    ({ node, diskShare, meanMicroseconds }) =>
      diskShare >= BUSY &&
      meanMicroseconds >= SYNC_SHARE_OF_LATENCY * latencyP50Microseconds &&
      // A busy thread notices the end of a sync late.
      diskShare > busyShareOf(nodes, node),
  );
  const [first] = slow;
  if (first === undefined) return [];
  const text = `The disk: the store ${first.store} waited for it ${percent(first.diskShare)} of the time. A sync took ${duration(first.meanMicroseconds)}, and an operation ${duration(latencyP50Microseconds)}. More operations in flight would share each sync.`;
  return [{ kind: 'disk', subjects: slow.map(({ store }) => store), share: first.diskShare, text }];
}

function threads({ nodes, actors }: Breakdown): Bottleneck[] {
  const workers = nodes.filter(({ node }) => node !== MAIN);
  const balanced: NodeFigures[] = [];
  const found = nodes.flatMap((figures): Bottleneck | [] => {
    const { node, busyShare, handlerShare, calls } = figures;
    if (busyShare < BUSY) return [];
    if (node === MAIN && handlerShare < busyShare / 2) {
      const text = `The main thread: it was busy ${percent(busyShare)} of the time, mostly outside handlers. The benchmark's callers and the clients of services run there.`;
      return { kind: 'callers', subjects: [node], share: busyShare, text };
    }
    if (calls === 0) return [];
    const idle = workers.filter((other) => hasLittleWork(other, figures)).map((other) => other.node);
    if (idle.length === 0 && workers.length > 1 && node !== MAIN) {
      balanced.push(figures);
      return [];
    }
    const own = actors.filter((actor) => actor.node === node).sort((a, b) => b.runningShare - a.runningShare);
    const [top] = own;
    return top !== undefined && top.runningShare >= DOMINANT * handlerShare
      ? hotActor(top, figures)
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

function hotActor(actor: ActorFigures, { node, busyShare, handlerShare }: NodeFigures): Bottleneck {
  const text = `One actor: ${actor.actor} (${actor.definition}) took ${percent(actor.runningShare / handlerShare)} of the handler time on ${node}, which was busy ${percent(busyShare)} of the time.${waitOf(actor)} An actor runs on one thread, so divide its work among several.`;
  return { kind: 'actor', subjects: [actor.actor], share: busyShare, text };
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
  const others = blocked.length > 1 ? ` Actors with the same problem: ${blocked.length}.` : '';
  const text = `An actor that awaits: ${first.actor} (${first.definition}) spent ${percent(first.awaitingShare)} of the time in handlers after an await.${waitOf(first)}${others} An actor handles one message at a time, so use more actors or ctx.later.`;
  return [{ kind: 'actor', subjects: blocked.map(({ actor }) => actor), share: first.awaitingShare, text }];
}

function pool({ pool: figures }: Breakdown): Bottleneck[] {
  if (figures === null || figures.busyShare < BUSY) return [];
  const text = `The task pool: its threads were busy ${percent(figures.busyShare)} of the time. A task waited ${duration(figures.waitMicroseconds)} for one.`;
  return [{ kind: 'pool', subjects: [], share: figures.busyShare, text }];
}

const waitOf = ({ waitMicroseconds }: ActorFigures): string =>
  waitMicroseconds === null ? '' : ` Its messages waited ${duration(waitMicroseconds)}.`;
