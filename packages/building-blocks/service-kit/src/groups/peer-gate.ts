/**
 * A member that starts while another is unreachable may run on a store that only the other knows to be outdated. It sends
 * that member nothing until their records have been compared, so it cannot vote first when a partition heals.
 */
import { defineActor } from '@troupe/actors';
import type { HeldPeers } from '@troupe/actors/internal';
import type { NodeId } from '@troupe/protocol';
import type { ClientHost } from '../client-host.ts';
import { isForeign } from './group-knowledge.ts';
import type { RecordReport } from './group-record.ts';

/** A process whose member is listed may still send no report. The gate opens after this many attempts, about 30 seconds. */
const ATTEMPTS_MAX = 600;
const ATTEMPTS_PER_EXCHANGE = 10;

const gates = new WeakMap<object, PeerGate>();

const GroupGate = defineActor(import.meta, 'GroupGate', {
  init: () => ({}),
  on: {
    // An actor that was restored from a system snapshot has no record to wait for.
    isOpen: (_state, { id, attempts }: { readonly id: NodeId; readonly attempts: number }, ctx): boolean =>
      gates.get(ctx.self)?.isOpen(id, attempts) ?? true,
  },
});

interface GateOwner {
  isRejected(): boolean;
  exchange(): void;
}

export class PeerGate {
  /** Whether another process has reported the origin of this one's store. */
  hasMetGroup = false;
  readonly #owner: GateOwner;
  readonly #foreign = new Set<NodeId>();
  readonly #compared = new Set<NodeId>();
  #actor: (HeldPeers['gate'] & AsyncDisposable) | undefined;

  constructor(owner: GateOwner) {
    this.#owner = owner;
  }

  /** Counts a report, unless its process has not read its store yet. */
  onReport(id: NodeId, report: RecordReport | undefined, origin: string | undefined): void {
    if (report !== undefined && isForeign(report, origin)) return void this.#foreign.add(id);
    this.#foreign.delete(id);
    this.hasMetGroup ||= origin !== undefined && report?.origin === origin;
    if (report === undefined || report.origin !== undefined || report.running !== undefined) this.#compared.add(id);
  }

  /** Returns the peers that a starting member must hold, if there are any. */
  async hold(host: ClientHost, peers: readonly NodeId[]): Promise<{ heldPeers?: HeldPeers }> {
    const ids = [...new Set(peers).difference(this.#compared)];
    if (ids.length === 0) return {};
    const gate = (this.#actor ??= await host.spawn(GroupGate, undefined, { node: host.node }));
    gates.set(gate, this);
    return { heldPeers: { ids, gate } };
  }

  isOpen(id: NodeId, attempts: number): boolean {
    if (this.#owner.isRejected()) return false;
    if (this.#compared.has(id) || (attempts >= ATTEMPTS_MAX && !this.#foreign.has(id))) return true;
    if (attempts % ATTEMPTS_PER_EXCHANGE === 0) this.#owner.exchange();
    return false;
  }

  async close(): Promise<void> {
    await this.#actor?.[Symbol.asyncDispose]();
  }
}
