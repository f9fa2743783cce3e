/** A store on a test network, with the control machine as a single, always available copy. */
import { assertDefined, type NodeId } from '@troupe/protocol';
import { TestNetwork } from '@troupe/protocol/testing';
import type { LogIndex } from '@troupe/state-machine';
import {
  type ControlCommand,
  type ControlResult,
  type ControlState,
  controlMachine,
} from './control/control-machine.ts';
import { valuesOf } from './data/entry.ts';
import { getEntry } from './data/merkle-store.ts';
import type { Operation, Result, Value } from './data/operations.ts';
import type { DhtSettings } from './data/options.ts';
import { dht } from './member/dht.ts';
import type { BatchReply, DhtReply, DhtRequest, DhtStatus } from './messages/requests.ts';
import { partitionOf, placementOf, type Replicas } from './ring/placement.ts';
import { createRing, type Layout, type Ring } from './ring/ring.ts';
import type { Dht } from './state/state.ts';

export interface ClusterOptions {
  /** The nodes beyond `members` start outside the ring. */
  readonly members?: number;
  readonly spares?: number;
  readonly layout?: Partial<Layout>;
  readonly settings?: Partial<DhtSettings>;
  readonly record?: boolean;
}

/** Periodic repair is off unless a test turns it on. */
const SETTINGS = { retryTicks: 10, timeoutTicks: 100, antiEntropyTicks: 1e9, purgeTicks: 1e9 };

export class Cluster {
  readonly network: TestNetwork<Dht>;
  readonly #machine = controlMachine();
  readonly #control: ControlState = this.#machine.create();
  readonly #replies = new Map<unknown, DhtReply>();

  constructor({ members = 5, spares = 0, layout, settings, record = false }: ClusterOptions = {}) {
    const ids = Array.from({ length: members }, (_, i) => `n${i + 1}`);
    const ring = createRing({ store: 'test', partitions: 16, leaves: 4, points: 16, ...layout }, ids);
    this.#control.ring = ring;
    this.network = new TestNetwork(dht, {
      seed: 1,
      nodes: members + spares,
      record,
      options: (self, nodes) => ({ ...SETTINGS, ...settings, self, nodes, ring }),
    });
    this.run(5);
  }

  get ring(): Ring {
    return assertDefined(this.#control.ring, 'a ring');
  }

  replicasOf(key: string): Replicas {
    return placementOf(this.ring)[partitionOf(this.ring.layout, key)] as Replicas;
  }

  /** Applies a command and passes the resulting ring to one member. */
  command(command: ControlCommand, via = 'n1'): ControlResult {
    const result = this.#machine.apply(this.#control, command, { index: 1 as LogIndex, time: 0 as never });
    if (result.kind === 'ring') this.network.request(via as NodeId, result);
    return result;
  }

  run(ticks: number): void {
    for (let tick = 0; tick < ticks; tick++) {
      this.network.run(1);
      for (const seen of this.network.log.splice(0)) {
        if (seen.kind === 'reply') this.#replies.set(seen.id, seen.reply);
        if (seen.kind === 'indication' && seen.indication.kind === 'propose') {
          this.command(seen.indication.command, seen.node);
        }
      }
    }
  }

  /** Runs until the transition has ended. */
  settle(): void {
    for (let tick = 0; tick < 5_000 && this.ring.next !== null; tick++) this.run(1);
    if (this.ring.next !== null) throw new Error('The transition did not end.');
    this.run(5);
  }

  ask<Reply extends DhtReply = DhtReply>(node: string, request: DhtRequest): Reply {
    const id = this.network.request(node as NodeId, request);
    for (let tick = 0; tick < 5_000 && !this.#replies.has(id); tick++) this.run(1);
    return assertDefined(this.#replies.get(id), 'a reply') as Reply;
  }

  batch(node: string, operations: readonly Operation[]): readonly Result[] {
    return this.ask<BatchReply>(node, { kind: 'batch', operations, token: 0, epoch: 0 }).results;
  }

  one(node: string, operation: Operation): Result {
    return this.batch(node, [operation])[0] as Result;
  }

  status(node: string): DhtStatus {
    return this.ask(node, { kind: 'status' });
  }

  /** The values of a key on one member. */
  stored(node: string, key: string): Value[] {
    return valuesOf(getEntry(this.network.state(node as NodeId).store, key));
  }

  /** Cuts these nodes off from the others, and informs the failure detectors. Pass no nodes to heal. */
  isolate(...side: string[]): void {
    const { network } = this;
    network.connected = (from, to) => side.includes(from) === side.includes(to);
    for (const id of network.ids) {
      network.request(id, { kind: 'suspect', members: network.ids.filter((peer) => !network.connected(id, peer)) });
    }
  }
}
