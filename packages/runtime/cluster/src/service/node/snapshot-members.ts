/** Finds the processes that take part in a cluster snapshot, and their nodes. Only main nodes exchange these messages. */

import type { ClusterMember, Kernel } from '@troupe/actors';
import type { Channel } from '@troupe/actors/host';
import type { ClusterSnapshots, Enlistment } from '@troupe/actors/internal';
import type { Addresses } from './addresses.ts';
import type { ClusterNode } from './cluster-node.ts';

type Request =
  /** From a node of this process. */
  | { readonly op: 'cluster-enlist'; readonly processes: true | readonly string[] }
  /** The reply lists the nodes of a process, and is empty unless it has opted in. */
  | { readonly op: 'cluster-snapshot-nodes' };

export class SnapshotMembers implements ClusterSnapshots {
  readonly incarnation: string;
  /** Returns the members of the view. The main node replaces this function. */
  members: () => readonly ClusterMember[] = () => [];
  private readonly node: ClusterNode;
  private readonly addresses: Addresses;
  private readonly channel: Channel<Request>;

  constructor({ control, nodes }: Kernel, node: ClusterNode, addresses: Addresses, incarnation: string) {
    this.node = node;
    this.addresses = addresses;
    this.incarnation = incarnation;
    const own = (): string[] =>
      nodes.all.flatMap((_, index) => (nodes.isGone(index) ? [] : addresses.encodeNode(index)));
    this.channel = control.register<Request>({
      'cluster-enlist': { fields: [], handle: (_, { processes }) => this.askProcesses(processes) },
      'cluster-snapshot-nodes': { fields: [], reply: Array.isArray, handle: () => (node.snapshots ? own() : []) },
    });
  }

  async enlist(processes: true | readonly string[]): Promise<Enlistment> {
    return (await this.channel.call(0, { op: 'cluster-enlist', processes })) as Enlistment;
  }

  private async askProcesses(wanted: true | readonly string[]): Promise<Enlistment> {
    const { node } = this;
    // A member of the view that sends no heartbeats has no main node here, and counts as unreachable.
    const mains = new Map<string, number | undefined>(this.members().map(({ process }) => [process, undefined]));
    for (const incarnation of node.peers) {
      const main = node.table.indexOf(`${incarnation}.0`) as number;
      mains.set(node.processOf(main), main);
    }
    mains.set(node.process, 0);
    const names = [...new Set(wanted === true ? mains.keys() : [node.process, ...wanted])].sort();
    const answers = await Promise.all(names.map((name) => (mains.has(name) ? this.nodesOf(mains.get(name)) : [])));
    return {
      nodes: [...new Set(answers.flatMap((nodes) => nodes ?? []))],
      unreachable: names.filter((_, at) => answers[at] === undefined),
      absent: wanted === true ? [] : names.filter((_, at) => answers[at]?.length === 0),
    };
  }

  private async nodesOf(main: number | undefined): Promise<number[] | undefined> {
    if (main === undefined) return undefined;
    try {
      const nodes = (await this.channel.call(main, { op: 'cluster-snapshot-nodes' })) as unknown[];
      return nodes.map((node) => this.addresses.decodeNode(node));
    } catch {
      return undefined;
    }
  }
}
