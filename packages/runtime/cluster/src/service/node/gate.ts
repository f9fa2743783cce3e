/**
 * Decides which frames may cross between processes, and translates the control messages that contain addresses.
 *
 * A peer may send tells and asks to listed actors, and the control messages in `OPERATIONS`. Nothing else reaches the
 * kernel, so a peer cannot spawn, stop or link an actor, run a task or cause an import. It can take a snapshot only if
 * this process has opted in.
 */

import { FrameType, isCount, type Kernel } from '@troupe/actors';
import type { ActorRef, Cell } from '@troupe/actors/host';
import { type Fields, isFields, malformed } from '../broker/records.ts';
import { clusterError } from '../errors.ts';
import type { Addresses } from './addresses.ts';
import type { AllowList } from './allow-list.ts';

/** The control messages that cross processes. For those marked `actor`, the actor in `id` must be listed. */
const OPERATIONS: ReadonlyMap<unknown, 'actor' | 'snapshot' | 'any'> = new Map([
  ...['marker', 'part', 'done', 'refused', 'over'].map((op) => [`snapshot-${op}`, 'snapshot'] as const),
  ...['monitor', 'describe-wait', 'room', 'probe'].map((op) => [op, 'actor'] as const),
  ...[
    // These refer to a request, monitor, ask or stream between the same two nodes.
    ...['answer', 'demonitor', 'down', 'ask-cancel'],
    ...['room-needs-barrier', 'room-barrier', 'room-over', 'barrier-read'],
    ...['stream-item', 'stream-end', 'stream-credit', 'stream-cancel'],
    // These concern only the messages between the same two nodes.
    ...['pause-sending', 'sending-paused', 'resume-sending', 'topic-pause', 'topic-resume', 'topic-probe'],
    // These break a backpressure deadlock. They only let messages proceed that were already sent.
    ...['let-go', 'let-through'],
    ...['cluster-find', 'cluster-watch', 'cluster-unwatch', 'cluster-offers', 'cluster-publish'],
    ...['cluster-relayed', 'cluster-snapshot-nodes'],
  ].map((op) => [op, 'any'] as const),
]);

/** The control messages that cross processes only on the data lane. */
const ORDERED: ReadonlySet<unknown> = new Set(['barrier', 'publish']);

export class Gate {
  private readonly kernel: Kernel;
  private readonly allowed: AllowList;
  private readonly addresses: Addresses;
  /** The names of the listed topics. */
  private readonly topics: ReadonlySet<unknown>;
  /** The definition that was last found on the list. Entries are never removed. */
  private lastListed: Cell['type'] | undefined = undefined;

  constructor(kernel: Kernel, allowed: AllowList, addresses: Addresses, topics: ReadonlySet<unknown>) {
    this.kernel = kernel;
    this.topics = topics;
    this.allowed = allowed;
    this.addresses = addresses;
  }

  isListed({ type }: Cell): boolean {
    if (type === this.lastListed) return true;
    if (this.allowed.byKey(type.key) === undefined) return false;
    this.lastListed = type;
    return true;
  }

  /** Returns the error for a frame whose target is not listed. It does not reveal the actor's definition. */
  unlisted(id: number): Error {
    const { name, nodes } = this.kernel;
    const process = nodes.remote?.process;
    return clusterError(
      'TROUPE_CLUSTER_FORBIDDEN',
      `Other processes may not reach actor #${id} on ${process}/${name}. Add its definition to the definitions option of createSystem in process '${process}'.`,
      { process, node: name, id },
    );
  }

  /**
   * Returns the form in which a control message is sent, or undefined if it stays within the process.
   *
   * @throws TROUPE_CLUSTER_FORBIDDEN for an operation that the application has asked for
   */
  outbound(to: number, message: Fields): Fields | undefined {
    const { op, id, ref, from, request } = message;
    if (op === 'down') return { ...message, ref: (ref as ActorRef).id };
    if (ORDERED.has(op)) return message;
    if (OPERATIONS.has(op)) return mapNodes(message, (node) => this.addresses.encodeNode(node as number));
    if (op !== 'link' && request === undefined) return undefined;
    const { refs, links } = this.kernel;
    if (op === 'link') links.unlinkFrom(refs.known(to, id as number), (from as ActorRef).id);
    throw clusterError(
      'TROUPE_CLUSTER_FORBIDDEN',
      `Cannot ${op} an actor on ${this.kernel.nodeName(to)}, which is in another process. Monitor the actor, or send it a message that makes it stop.`,
      { op, node: this.kernel.nodeName(to) },
    );
  }

  /** Passes a control message to the kernel, or rejects it. @throws TROUPE_FRAME_MALFORMED */
  inbound(from: number, message: unknown): void {
    if (!isFields(message)) throw malformed('control message');
    const { nodes, refs } = this.kernel;
    const { op, id, ref } = message;
    const rule = OPERATIONS.get(op);
    if (rule === undefined || (rule === 'snapshot' && nodes.remote?.snapshots === undefined))
      return this.reject(
        from,
        message,
        clusterError('TROUPE_CLUSTER_FORBIDDEN', 'Other processes may not request this operation.'),
      );
    const cell = rule === 'actor' && isCount(id) ? refs.exported(id) : undefined;
    if (cell !== undefined && !this.isListed(cell)) return this.reject(from, message, this.unlisted(id as number));
    if (op === 'snapshot-marker') this.pass(from, this.marker(from, message));
    else if (op !== 'down')
      this.pass(
        from,
        mapNodes(message, (node) => this.addresses.decodeNode(node)),
      );
    else if (isCount(ref)) this.pass(from, { ...message, ref: refs.passing(from, ref) });
  }

  /** Validates and translates a control message on the data lane. @throws TROUPE_FRAME_MALFORMED */
  inOrder(from: number, message: unknown): Fields {
    if (!isFields(message)) throw malformed('frame');
    const { op, ref, topic } = message;
    if (op === 'room-barrier' || op === 'room-over' || op === 'barrier') return message;
    if (op === 'down' && isCount(ref)) return { ...message, ref: this.kernel.refs.passing(from, ref) };
    // The kernel rejects a payload without a topic, and the session continues.
    if (op === 'publish') return { ...message, topic: this.topics.has(topic) ? topic : undefined };
    return this.marker(from, message);
  }

  /** Validates and translates the marker of a cluster snapshot, on either lane. @throws TROUPE_FRAME_MALFORMED */
  private marker(from: number, message: unknown): Fields {
    const { nodes, index } = this.kernel;
    if (nodes.remote?.snapshots === undefined || !isFields(message) || message['op'] !== 'snapshot-marker')
      throw malformed('frame');
    const marker = mapNodes(message, (node) => this.addresses.decodeNode(node));
    const members = marker['nodes'] as readonly unknown[];
    const isValid =
      new Set([...members, from, index, marker['initiator']]).size === members.length &&
      new Set(members).size === members.length;
    if (marker['isCluster'] !== true || !isValid) throw malformed('snapshot marker');
    return marker;
  }

  /** A snapshot records the frames that `arrivals` receives. */
  private pass(from: number, message: Fields): void {
    this.kernel.arrivals.receive(from, FrameType.Control, 0, 0, 0, 0, 0, message, undefined);
  }

  private reject(from: number, { op, id, request, watcher }: Fields, error: Error): void {
    const { kernel } = this;
    const what = typeof op === 'string' ? op.slice(0, 32) : typeof op;
    kernel.refusals.add('a control message', { from: kernel.nodeName(from), op: what, err: error });
    if (isCount(request)) kernel.departures.control(from, { op: 'answer', request, error } as never);
    else if (op === 'monitor' && isCount(watcher))
      kernel.departures.control(from, {
        op: 'down',
        watcher,
        ref: { id } as ActorRef,
        reason: { kind: 'killed', error },
      });
  }
}

/** Rewrites the node indexes in the messages of deadlock detection and in markers. */
function mapNodes(message: Fields, map: (node: unknown) => unknown): Fields {
  const { op, node, from, blocked, way, initiator, nodes } = message;
  if (op === 'snapshot-marker')
    return { ...message, initiator: map(initiator), nodes: Array.isArray(nodes) ? nodes.map(map) : [] };
  if (op === 'let-through') return { ...message, from: map(from) };
  if (op !== 'probe' && op !== 'topic-probe') return message;
  return {
    ...message,
    node: map(node),
    blocked: Array.isArray(blocked) ? [map(blocked[0]), blocked[1]] : undefined,
    way: Array.isArray(way) ? [map(way[0]), map(way[1])] : undefined,
  };
}
