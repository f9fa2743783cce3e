/** The members of one run, their network, and the control machine as a single copy. */

import type { ControlCommand, DhtDurable, DhtMessage, DhtSettings, Ring } from '@troupe/dht';
import { controlMachine, createRing, PARTITION_STRATEGIES } from '@troupe/dht';
import type { NodeId } from '@troupe/protocol';
import { drawQuorums } from '../reference/quorums.ts';
import type { Run } from '../run.ts';
import { History } from './history.ts';
import { Host } from './host.ts';

export const RETRY_TICKS = 10;

interface Packet {
  readonly from: NodeId;
  readonly to: NodeId;
  readonly message: DhtMessage;
}

export const emptyDisk = (): DhtDurable => ({ meta: null, entries: new Map() });

export class Cluster {
  readonly run: Run;
  readonly ids: readonly NodeId[];
  readonly hosts = new Map<NodeId, Host>();
  readonly history = new History();
  readonly timing: Pick<DhtSettings, 'retryTicks' | 'timeoutTicks' | 'antiEntropyTicks' | 'purgeTicks'>;
  /** Every message so far, by kind. */
  readonly sent = new Map<string, Packet[]>();
  network: 'good' | 'slow' | 'erratic' = 'good';
  isolated: readonly NodeId[] = [];
  /** Whether data has been destroyed since the replicas last converged. */
  hasLostData = false;
  readonly #first: Ring;
  readonly #machine = controlMachine();
  readonly #control = this.#machine.create();

  constructor(run: Run) {
    this.run = run;
    this.ids = [...'abcdef'].slice(0, run.pick('nodes', [3, 2, 4, 5, 5, 6])) as NodeId[];
    const layout = {
      store: 'model',
      n: run.pick('replicas', [3, 3, 2, 2, 1, 4]),
      partitions: run.pick('partitions', [4, 1, 7]),
      leaves: run.pick('leaves', [3, 1, 2]),
      points: 4,
      conflicts: run.pick('conflicts', ['last-writer', 'last-writer', 'siblings']),
      strongPrefixes: ['strong'],
    };
    this.#first = createRing(layout, this.ids.slice(run.choose('spare nodes', 2)));
    this.#control.ring = this.#first;
    this.timing = {
      retryTicks: RETRY_TICKS,
      timeoutTicks: run.pick('timeout', [40, 80, 200, 200, RETRY_TICKS]),
      antiEntropyTicks: run.pick('anti-entropy interval', [150, 40]),
      purgeTicks: run.pick('purge interval', [50, 170]),
    };
    for (const id of this.ids) this.start(id, emptyDisk());
  }

  get ring(): Ring {
    return this.#control.ring as Ring;
  }

  host(id: NodeId = this.run.pick('member', this.ids)): Host {
    return this.hosts.get(id) as Host;
  }

  /** Starts or restarts a member, with new settings. */
  start(self: NodeId, disk: DhtDurable): void {
    const { run } = this;
    const previous = this.hosts.get(self);
    if (previous !== undefined) previous.isUp = false;
    this.hasLostData ||= previous !== undefined && (disk.meta === null || disk !== previous.disk);
    const options = {
      self,
      nodes: this.ids,
      ring: run.pick('known ring', [this.#first, this.ring]),
      origin: run.pick('origin', ['ours', 'ours', undefined]),
      ...this.timing,
      ...drawQuorums(run, this.ring.layout.n),
      partitionStrategy: run.pick('partition strategy', ['continue', ...PARTITION_STRATEGIES]),
      durable: disk.meta !== null || !run.oneIn(10, 'in memory'),
      pacedTransfers: run.oneIn(4, 'paced transfers'),
      chunkBytes: run.pick('chunk size', [2 ** 16, 2_000, 96, 52]),
      siblingsMax: run.pick('most siblings', [6, 2]),
    };
    this.hosts.set(self, new Host(this, options, disk, previous !== undefined));
  }

  commit(command: ControlCommand, via: Host): void {
    const result = this.#machine.apply(this.#control, command, undefined as never);
    if (result.kind === 'ring') via.ask(result);
  }

  /** A slow network is not faulty: a round trip takes less than half of the timeout. */
  delay(): number {
    if (this.network === 'erratic') return this.run.pick('latency', [1, 1, 2, 3, 8, 15, 40]);
    return this.network === 'slow' ? this.timing.timeoutTicks / 5 : 1;
  }

  send(from: NodeId, to: NodeId, message: DhtMessage): void {
    const { run, sent, isolated } = this;
    if (!this.ids.includes(to)) return;
    if (!sent.has(message.body.kind)) sent.set(message.body.kind, []);
    sent.get(message.body.kind)?.push({ from, to, message });
    if (isolated.includes(from) !== isolated.includes(to)) return;
    const copies = this.network === 'erratic' ? run.pick('copies', [1, 1, 1, 1, 0, 2]) : 1;
    for (let i = 0; i < copies; i++) run.after(this.delay(), () => this.hosts.get(to)?.receive(from, message));
  }
}
