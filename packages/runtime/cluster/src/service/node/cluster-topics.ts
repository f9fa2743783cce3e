/**
 * Keeps a node's published payloads in order with its tells and asks to other processes.
 *
 * Main nodes relay a payload, so that it crosses the broker once and reaches nodes that the publisher has never met. A
 * tell could overtake it there. A link that has carried a tell or an ask therefore carries the payloads too, and the
 * relay leaves its node out. The first tell waits until the relay has delivered the earlier payloads to that node.
 */

import { FrameType, isCount, type Kernel } from '@troupe/actors';
import { type Channel, Topics } from '@troupe/actors/host';
import { LaneBarriers, type RemoteTopics } from '@troupe/actors/internal';
import type { FrameWriter } from '../wire/frames.ts';
import { type Link, type LinkSetup, newWriter } from './link.ts';
import { incarnationOf, type NodeTable } from './node-table.ts';

/** A request that follows the relay's path to a node, which it names by its id. */
interface Relayed {
  readonly op: 'cluster-relayed';
  readonly to: string;
}

interface Owner {
  readonly table: NodeTable;
  readonly peers: ReadonlySet<string>;
}

const MAIN_NODE = 0;

export class ClusterTopics implements RemoteTopics {
  /** On the main node: the main nodes of the other processes. */
  mains: Iterable<number> = [];
  private readonly kernel: Kernel;
  private readonly owner: Owner;
  private readonly setup: LinkSetup;
  private readonly links: ReadonlyMap<number, Link>;
  private readonly listed: ReadonlySet<string>;
  private readonly channel: Channel<Relayed>;
  private hasRelayed = false;
  private writer: FrameWriter | undefined = undefined;

  constructor(owner: Owner, setup: LinkSetup, links: ReadonlyMap<number, Link>, listed: ReadonlySet<string>) {
    this.kernel = setup.kernel;
    this.owner = owner;
    this.setup = setup;
    this.links = links;
    this.listed = listed;
    this.kernel.use(Topics).remote = this;
    this.channel = this.kernel.control.register<Relayed>({
      'cluster-relayed': {
        fields: [
          ['request', isCount],
          ['to', (id) => typeof id === 'string'],
        ],
        handle: (from, { to }) => (this.kernel.nodes.isRemote(from) ? this.confirmHere(to) : this.confirmThere(to)),
      },
    });
  }

  relays(topic: string): Iterable<number> {
    return this.listed.has(topic) ? this.mains : [];
  }

  direct(topic: string): number[] {
    if (!this.listed.has(topic)) return [];
    return this.links
      .values()
      .flatMap(({ isDirect, index }) => (isDirect ? [index] : []))
      .toArray();
  }

  onRelayed(topic: string): void {
    this.hasRelayed ||= this.listed.has(topic);
  }

  namesIn(main: number, nodes: readonly number[]): string[] {
    const incarnation = (node: number): string => incarnationOf(this.owner.table.at(node)?.id ?? '');
    return nodes.filter((node) => incarnation(node) === incarnation(main)).map((node) => this.kernel.nodeName(node));
  }

  /** The main node sends the payloads of workers and entities later, and could not report an error to their publisher. */
  validate(topic: string, payload: unknown): void {
    if (this.owner.peers.size === 0 || !this.listed.has(topic)) return;
    const head = { type: FrameType.Control, kind: 0, target: 0, sender: 0, correlation: 0, timeLeft: 0 };
    this.writer ??= newWriter(this.setup, 'value', () => {});
    this.writer.validate({ ...head, payload: { op: 'cluster-publish', topic, payload }, extra: undefined });
  }

  /** Makes a link carry this node's payloads. */
  beforeFirstMessage(link: Link): void {
    const { kernel } = this;
    link.isDirect = true;
    if (!this.hasRelayed) return;
    const request = { op: 'cluster-relayed', to: link.id } as const;
    const isMain = kernel.index === MAIN_NODE;
    const read = isMain ? Promise.resolve() : kernel.use(LaneBarriers).whenRead(MAIN_NODE);
    link.holdUntil(read.then(() => (isMain ? this.confirmThere(link.id) : this.channel.call(MAIN_NODE, request))));
  }

  /** On the publisher's main node. */
  private async confirmThere(to: string): Promise<void> {
    const main = this.owner.table.indexOf(`${incarnationOf(to)}.${MAIN_NODE}`);
    if (main !== undefined) await this.channel.call(main, { op: 'cluster-relayed', to });
  }

  /** On the receiver's main node. */
  private async confirmHere(to: string): Promise<void> {
    const node = Number(to.slice(to.indexOf('.') + 1));
    if (this.kernel.nodes.othersUp().includes(node)) await this.kernel.control.call(node, { op: 'answer-me' });
  }
}
