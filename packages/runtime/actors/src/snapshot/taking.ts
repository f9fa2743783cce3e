/** The initiator's side of one snapshot: collects the records of all nodes without decoding them. */

import { Causality } from '../causal/causality.ts';
import { actorError } from '../errors.ts';
import type { Kernel } from '../kernel/kernel.ts';
import { payloadSize } from '../mailbox/payload-size.ts';
import type { IdentityPrefixes } from '../naming/routee-identities.ts';
import { MAIN_NODE } from '../nodes/wire.ts';
import { CHILD_DEFAULTS } from '../supervision/policy.ts';
import type { NodeOrder } from './actor-details.ts';
import { clusterNames } from './node-numbers.ts';
import { type Piece, receivedPiece } from './record-writer.ts';
import { snapshotOf } from './recorded-snapshot.ts';
import { ABORTS, type AbortReason, type Marker, type MessageOf } from './snapshot-control.ts';
import { Snapshots } from './snapshots.ts';
import {
  type DefinitionSnapshot,
  SYSTEM_SNAPSHOT_VERSION,
  type SystemSnapshot,
  WITH_STATE_VERSIONS,
} from './system-snapshot.ts';

/** The data received from one node so far. */
interface Part {
  readonly name: string;
  readonly definitions: DefinitionSnapshot[];
  readonly pieces: Piece[];
  lastId: number | undefined;
  stamp: unknown;
  order?: NodeOrder | undefined;
  hasSuspended?: boolean | undefined;
  /** These two are set only in a cluster snapshot. */
  readonly process?: string;
  root?: number;
}

/** Settles the caller's promise. The declarations cannot name `PromiseWithResolvers`, which `lib: es2023` lacks. */
interface Outcome {
  resolve(snapshot: SystemSnapshot): void;
  reject(error: unknown): void;
}

export class Taking {
  readonly id: string;
  private readonly kernel: Kernel;
  private readonly maxBytes: number;
  /** Undefined unless this is a cluster snapshot. */
  private readonly clusterNames: readonly string[] | undefined;
  private readonly ends: Outcome;
  private readonly takenAt: number;
  private readonly parts = new Map<number, Part>();
  private readonly prefixes = new Map<number, IdentityPrefixes>();
  /** The id of the root actor, as reported by the main node. */
  private root = 0;
  private bytes = 0;
  private hasVersions = false;
  private isOver = false;

  constructor(kernel: Kernel, { id, nodes, bytesMax, isCluster }: Marker, ends: Outcome) {
    this.kernel = kernel;
    this.id = id;
    this.maxBytes = bytesMax;
    this.clusterNames = isCluster && clusterNames(kernel, nodes);
    this.ends = ends;
    this.takenAt = kernel.host.clock.wall();
    for (const [at, node] of nodes.entries())
      this.parts.set(node, {
        name: this.clusterNames?.[at] ?? kernel.nodeName(node),
        ...(isCluster && { process: kernel.nodes.remote?.processOf(node) as string }),
        definitions: [],
        pieces: [],
        lastId: undefined,
        stamp: undefined,
      });
  }

  includes(node: number): boolean {
    return this.parts.has(node);
  }

  /**
   * Stores a piece from a node. Only its size and framing are checked here, and its records are validated when they are
   * read.
   */
  onPart(from: number, { definitions, piece: sent }: MessageOf<'snapshot-part'>): void {
    const part = this.parts.get(from);
    const piece = receivedPiece(sent);
    if (part === undefined || part.lastId !== undefined || piece === undefined)
      return this.abort('what is malformed', 'a part', from);
    this.bytes += piece.bytes.length + piece.ends.byteLength;
    for (const definition of definitions) this.bytes += payloadSize(definition, this.maxBytes);
    if (this.bytes > this.maxBytes) return this.abort('more bytes than allowed', `${this.maxBytes} in all`, from);
    part.definitions.push(...definitions);
    part.pieces.push(piece);
  }

  onDone(from: number, done: MessageOf<'snapshot-done'>): void {
    const { pieces, lastId, root, stamp, order, hasVersions, prefixes } = done;
    const part = this.parts.get(from);
    const clock = this.clusterNames ? undefined : Causality.of(this.kernel)?.clock;
    if (part === undefined || part.lastId !== undefined || clock?.isStamp(stamp, from) === false)
      return this.abort('what is malformed', 'an end', from);
    if (part.pieces.length !== pieces)
      return this.abort('what is malformed', `${part.pieces.length} of ${pieces} parts`, from);
    if (this.clusterNames) part.root = root;
    else if (from === MAIN_NODE) this.root = root;
    part.lastId = lastId;
    part.order = order;
    part.hasSuspended = done.hasSuspended;
    if (prefixes !== undefined) this.prefixes.set(from, { ...prefixes, node: part.name });
    this.hasVersions ||= hasVersions === true;
    part.stamp = clock === undefined ? undefined : stamp;
    for (const { lastId } of this.parts.values()) if (lastId === undefined) return;
    this.over();
    this.ends.resolve(this.value());
  }

  /** @param node the node that reported the problem or caused it */
  abort(reason: AbortReason, of: string, node: number, cause?: unknown): void {
    if (this.isOver) return;
    this.over();
    const { kernel } = this;
    for (const other of this.parts.keys())
      if (other !== kernel.index && kernel.isUp(other))
        kernel.use(Snapshots).channel.send(other, { op: 'snapshot-over', id: this.id });
    const missing = [...this.parts.values()].filter(({ lastId }) => lastId === undefined).map(({ name }) => name);
    const what = reason === 'timed out' && of === '' ? `${missing.join(', ')} had not finished` : of;
    this.ends.reject(snapshotAborted(reason, what, { id: this.id, node: kernel.nodeName(node), missing }, cause));
  }

  private over(): void {
    this.isOver = true;
    this.kernel.use(Snapshots).takings.delete(this.id);
    this.kernel.use(Snapshots).end(this.id);
  }

  private value(): SystemSnapshot {
    const { kernel, id, takenAt } = this;
    return snapshotOf({
      kind: 'system-snapshot',
      version: this.hasVersions ? WITH_STATE_VERSIONS : SYSTEM_SNAPSHOT_VERSION,
      id,
      takenAt,
      names: this.clusterNames ?? [...kernel.nodes.all],
      root: this.root,
      policy: CHILD_DEFAULTS,
      nodes: [...this.parts.values()].map((part) => ({ ...part, lastId: part.lastId as number })),
      identityPrefixes: [...this.parts.keys()].flatMap((node) => this.prefixes.get(node) ?? []),
    });
  }
}

export function snapshotAborted(
  reason: AbortReason,
  of: string,
  data: Readonly<Record<string, unknown>>,
  cause?: unknown,
): Error {
  const where = of === '' ? '' : ` (${of})`;
  const node = data['node'] === undefined ? '' : `, on ${String(data['node'])}`;
  const [description, advice] = ABORTS[reason];
  return actorError(
    'TROUPE_SNAPSHOT_ABORTED',
    `The snapshot was aborted because ${description}${where}${node}. ${advice}`,
    { reason, of, ...data },
    cause,
  );
}
