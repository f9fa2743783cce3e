/**
 * Carries the inspector's requests from the main node to the others. They are control messages, so they pass full
 * mailboxes and do not appear in the application's counts. A node loads this module when it gets its first request.
 */

import { defineActor, type System } from '@troupe/actors';
import type { BareKernel, Channel, KernelListener } from '@troupe/actors/host';
import type { Params } from '../answers.ts';
import { within } from '../deadline.ts';
import { fromReply, RequestError, toReply } from '../errors.ts';
import { route } from '../params.ts';
import { NODE_ROUTES } from './routes.ts';

type InspectorMessage = { readonly op: 'inspector'; readonly name: string; readonly params: Params };

/** A node that has this many unanswered requests gets no more, so that they do not pile up while it is blocked. */
const IN_FLIGHT_MAX = 32;
const TIMEOUT_DEFAULT = 5_000;

/** Spawning it makes a node import this module. It is stopped immediately. */
export const InspectorLoader = defineActor(import.meta, 'InspectorLoader', {
  init: (_?: undefined) => ({}),
  hooks: { started: (_state, ctx) => void ctx.cell.kernel.use(NodeLink) },
  on: { ready: () => {} },
});

export class NodeLink implements KernelListener {
  readonly #kernel: BareKernel;
  readonly #channel: Channel<InspectorMessage>;
  readonly #loaded = new Map<number, Promise<void>>();
  readonly #inFlight = new Map<number, number>();

  constructor(kernel: BareKernel) {
    this.#kernel = kernel;
    this.#channel = kernel.control.register<InspectorMessage>({
      inspector: {
        fields: [],
        handle: (from, { name, params }) =>
          toReply(() => {
            if (from !== 0) throw new RequestError(403, 'Only the main node of this process may inspect a node.');
            return route(NODE_ROUTES, name)(kernel, params);
          }),
      },
    });
  }

  /** Runs a function of `NODE_ROUTES` on a node of this process. Call it on the main node. */
  async ask<T>(system: System, node: string, name: string, params: Params, timeout = TIMEOUT_DEFAULT): Promise<T> {
    const { nodes } = this.#kernel;
    const index = nodes.all.indexOf(node);
    if (index === -1 || nodes.isRemote(index)) throw new RequestError(404, `This process has no node '${node}'.`);
    if (!nodes.isUp(index)) throw new RequestError(503, `Node ${node} is down.`);
    const count = (change: number): unknown => this.#inFlight.set(index, (this.#inFlight.get(index) ?? 0) + change);
    // An isolation must end even if the node is blocked when the inspector closes.
    if ((this.#inFlight.get(index) ?? 0) >= IN_FLIGHT_MAX && name !== 'heal')
      throw new RequestError(503, `Node ${node} is not answering.`);
    count(1);
    const reply = this.#load(system, node, index)
      .then(() => this.#channel.call(index, { op: 'inspector', name, params }))
      .finally(() => count(-1));
    return fromReply<T>(await within(this.#kernel, timeout, `Node ${node}`, reply));
  }

  onNodeDown(node: number): void {
    this.#loaded.delete(node);
  }

  onNodeAdded(node: number): void {
    this.#loaded.delete(node);
  }

  async #load(system: System, node: string, index: number): Promise<void> {
    if (index === this.#kernel.index) return;
    const spawn = async (): Promise<void> => {
      // A temporary actor does not count against the application's restart limit if its node crashes.
      await using loader = await system.spawn(InspectorLoader, undefined, { node, restart: 'temporary' });
      await loader.ask.ready();
    };
    const loading = this.#loaded.getOrInsertComputed(index, () => spawn());
    await loading.catch((error: unknown) => {
      if (this.#loaded.get(index) === loading) this.#loaded.delete(index);
      throw error;
    });
  }
}
