/** Reads the actors of one node. A scan yields to the event loop regularly, and keeps only the rows that it returns. */

import { type BareKernel, type Cell, Shutdown } from '@troupe/actors/host';
import { type ActorDetail, type ActorList, type ActorRow, type Children, PAGE_SIZE, type Params } from '../answers.ts';
import { RequestError } from '../errors.ts';
import { integer, oneOf, required } from '../params.ts';
import { shown } from '../preview.ts';
import { actorMatcher, exactActorMatcher } from '../search.ts';
import { Activity } from './activity.ts';

export const SORTS = ['rate', 'depth', 'restarts'] as const;
/** The most rows that a list can skip. A search finds the others. */
export const OFFSET_MAX = 950;
const ACTORS_PER_TURN = 4_096;
const NAMES_MAX = 50;

const idOf = (cell: Cell): number => cell.ref.id || cell.serial;

/** Calls `visit` with each actor, newest first, until it returns true. */
async function scan(kernel: BareKernel, visit: (cell: Cell) => boolean | void): Promise<void> {
  const lists = [kernel.guests, kernel.root.cell?.cold?.children];
  let visited = 0;
  while (lists.length > 0)
    for (const { ref } of lists.pop()?.back() ?? []) {
      const { cell } = ref;
      if (cell?.cold?.children !== undefined) lists.push(cell.cold.children);
      // Without a cell, the child runs on another node.
      if (cell !== undefined && visit(cell) === true) return;
      if (++visited % ACTORS_PER_TURN === 0) await new Promise<void>((resolve) => kernel.host.turns.later(resolve));
    }
}

export async function findActor(kernel: BareKernel, params: Params): Promise<Cell> {
  const id = integer(params, 'id', 0, Number.MAX_SAFE_INTEGER);
  const { cell: root } = kernel.root;
  let found = root !== undefined && (id === 0 || id === idOf(root)) ? root : kernel.refs.exported(id);
  if (found === undefined) await scan(kernel, (cell) => idOf(cell) === id && (found = cell) !== undefined);
  if (found !== undefined) return found;
  throw new RequestError(404, `Node ${kernel.name} has no actor ${id}. It may have stopped.`);
}

function statusOf(cell: Cell): string {
  if (cell.isDiscarded) return 'stopping';
  if (cell.isAwaitingRestart) return 'restarting';
  if (cell.isRunnable) return 'running';
  return cell.isBusy ? 'awaiting' : 'paused';
}

function rowOf(cell: Cell): ActorRow {
  return {
    node: cell.kernel.name,
    id: String(idOf(cell)),
    type: cell.type.name,
    name: cell.ref.name,
    status: statusOf(cell),
    rate: cell.kernel.use(Activity).rateOf(cell),
    depth: cell.load,
    restarts: cell.cold?.restarts ?? 0,
    hasChildren: cell.cold?.children?.first !== undefined,
  };
}

/** Returns the node's first rows, up to the end of the requested page. The main node merges those of all nodes. */
export async function listActors(kernel: BareKernel, params: Params): Promise<Omit<ActorList, 'missing'>> {
  const activity = kernel.use(Activity);
  const scoreOf = {
    rate: (cell: Cell) => activity.rateOf(cell),
    depth: (cell: Cell) => cell.load,
    restarts: (cell: Cell) => cell.cold?.restarts ?? 0,
  }[oneOf(params, 'sort', SORTS)];
  const count = integer(params, 'offset', 0, OFFSET_MAX) + PAGE_SIZE;
  const matches = params['search'] === undefined ? undefined : actorMatcher(params);
  const isExact = exactActorMatcher(params);
  await activity.measure();
  const best: { cell: Cell; score: number }[] = [];
  const trim = (): number => best.sort((a, b) => b.score - a.score).splice(count)[0]?.score ?? -1;
  let [total, threshold] = [0, -1];
  await scan(kernel, (cell) => {
    const actor = { type: cell.type.name, name: cell.ref.name, id: idOf(cell) };
    if (matches?.(kernel.name, actor) === false) return;
    total++;
    const score = matches !== undefined && isExact(kernel.name, actor) ? Number.MAX_VALUE : scoreOf(cell);
    if (score > threshold && best.push({ cell, score }) > 2 * count) threshold = trim();
  });
  trim();
  return { rows: best.map(({ cell }) => rowOf(cell)), total };
}

/** Lists a page of an actor's children in start order. A child on another node has the status `unknown`. */
export async function listChildren(kernel: BareKernel, params: Params): Promise<Children> {
  const offset = integer(params, 'offset', 0, Number.MAX_SAFE_INTEGER);
  await kernel.use(Activity).measure();
  const rows: ActorRow[] = [];
  let child = (await findActor(kernel, params)).cold?.children?.first;
  for (let index = 0; child !== undefined && rows.length < PAGE_SIZE; child = child.next) {
    if (index++ < offset) continue;
    const { cell, node, id, name, interface: of } = child.ref;
    const unknown = { status: 'unknown', rate: 0, depth: 0, restarts: 0, hasChildren: false };
    rows.push(cell === undefined ? { node, id: String(id), type: of.name, name, ...unknown } : rowOf(cell));
  }
  return { rows, hasMore: child !== undefined };
}

/** Returns the rows of actors whose supervisor is on another node. `ids` are separated by commas. */
export async function describeActors(kernel: BareKernel, params: Params): Promise<ActorRow[]> {
  await kernel.use(Activity).measure();
  const ids = required(params, 'ids').split(',');
  return ids.flatMap((id) => kernel.refs.exported(Number(id)) ?? []).map(rowOf);
}

export async function describeActor(kernel: BareKernel, params: Params): Promise<ActorDetail> {
  await kernel.use(Activity).measure();
  const cell = await findActor(kernel, params);
  const { parent, state } = cell;
  const isCore = typeof state === 'object' && state !== null && 'core' in state && 'start' in state;
  const isInternal = isCore || kernel.use(Shutdown).stages.has(cell.ref);
  const parentOf = (): ActorDetail['parent'] => {
    if (parent === undefined) return null;
    if ('serial' in parent) return { node: kernel.name, id: String(idOf(parent)) };
    return { node: kernel.nodeName(parent.node), id: String(parent.id) };
  };
  return {
    ...rowOf(cell),
    parent: parentOf(),
    restart: cell.policy.restart,
    capacity: Number.isFinite(cell.mailbox.capacity) ? cell.mailbox.capacity : null,
    handlers: cell.type.interface.kinds.slice(0, NAMES_MAX),
    timers: [...(cell.cold?.timers?.keys().take(NAMES_MAX) ?? [])],
    isInternal,
    values: isInternal ? [] : shown(params, [['state', state]]),
  };
}

/** Whether a service on this node has spawned the actor, which runs on another node. */
export function isServiceActor(kernel: BareKernel, params: Params): boolean {
  const ref = kernel.refs.known(kernel.nodes.indexOf(required(params, 'node')), Number(params['id']));
  return kernel.use(Shutdown).stages.has(ref);
}
