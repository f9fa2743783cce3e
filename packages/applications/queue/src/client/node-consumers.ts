/** The consumers of one node. The main node closes those of all nodes before the queues stop, so a stop uses no attempt. */

import type { BareKernel, Channel, KernelListener } from '@troupe/actors/host';
import { BLOCKING_ALLOWANCE, DurableWork } from '@troupe/actors/internal';
import { type ClientHost, withinLimits } from '@troupe/service-kit';
import type { Lease } from '../data/format.ts';

interface Closable {
  readonly grace: number;
  readonly isClosing: boolean;
  readonly hasSuspect: boolean;
  /** Its lease while it runs handlers, and otherwise 0. */
  readonly mayBlockFor: number;
  closeWithin(grace: number): Promise<void>;
}

type ConsumersMessage =
  | { readonly op: 'queue-consumer-added'; readonly grace: number; readonly type: string }
  | { readonly op: 'queue-close-consumers'; readonly grace: number };

/** How long a consumer that closes tries to reach the queue after its handlers have ended. */
export const SETTLE_TIME = 1_500;
/** How long a node may take to reply after its consumers have closed. */
const REPLY_TIME = 250;

export class NodeConsumers implements KernelListener {
  /** On the main node: whether a second system can open the store while this one runs. */
  isStoreShared = false;
  /** Set on the main node if no other system can reach the store. */
  isStoreInMemory = false;
  /** On the main node: receives the type of the queue's entity when any node starts a consumer. */
  onAdded: ((type: string) => void) | undefined = undefined;
  /** Differs after each restart of the thread. */
  private readonly incarnation: string;
  private readonly kernel: BareKernel;
  private readonly channel: Channel<ConsumersMessage>;
  private readonly consumers = new Set<Closable>();
  /** On the main node: the nodes that have had consumers, with the longest grace among them. */
  private readonly nodes = new Map<number, number>();

  constructor(kernel: BareKernel) {
    this.kernel = kernel;
    this.incarnation = `${Math.floor(kernel.host.clock.wall())}.${kernel.host.choose('random id', 2 ** 30)}`;
    this.channel = kernel.control.register<ConsumersMessage>({
      'queue-consumer-added': {
        fields: [['grace', Number.isSafeInteger]],
        handle: (from, { grace, type }) => {
          this.onAdded?.(type);
          this.nodes.set(from, Math.max(grace, this.nodes.get(from) ?? 0));
          kernel.use(DurableWork).drainOnSigint();
          // Systems that can run side by side need different names, or one would take the other for its crashed predecessor.
          return kernel.nodes.remote?.process ?? (this.isStoreShared ? this.incarnation : '');
        },
      },
      'queue-close-consumers': {
        fields: [['grace', Number.isSafeInteger]],
        handle: async (_from, { grace }) =>
          void (await Promise.all([...this.consumers].map((each) => each.closeWithin(Math.min(grace, each.grace))))),
      },
    });
  }

  get hasSuspect(): boolean {
    return this.consumers.values().some(({ hasSuspect }) => hasSuspect);
  }

  isBusy(): boolean {
    return this.consumers.values().some(({ isClosing }) => isClosing);
  }

  onNodeDown(node: number): void {
    this.nodes.delete(node);
  }

  /** Registers a consumer, and returns the identity of this thread. */
  async add(consumer: Closable, type: string): Promise<Pick<Lease, 'thread' | 'incarnation'>> {
    const { incarnation } = this;
    this.consumers.add(consumer);
    const added = this.channel.call(0, { op: 'queue-consumer-added', grace: consumer.grace, type });
    return { thread: `${await added.catch(() => incarnation)}/${this.kernel.name}`, incarnation };
  }

  /** Tells the node's watchdog how long the running handlers may block the thread. */
  updateAllowance(): void {
    let allowance = 0;
    for (const { mayBlockFor } of this.consumers) allowance = Math.max(allowance, mayBlockFor);
    this.kernel.stats[BLOCKING_ALLOWANCE] = allowance;
  }

  remove(consumer: Closable): void {
    this.consumers.delete(consumer);
  }

  /** On the main node, closes the consumers of one node or of all. It does not wait for a node that hangs. */
  async closeAll(host: ClientHost, only?: string): Promise<void> {
    const nodes = [...this.nodes].filter(([node]) => only === undefined || this.kernel.nodeName(node) === only);
    // Once a drain has set its deadline, the actors and stores need most of the remaining time to stop.
    const graceMax = Math.max(0, Math.floor((this.kernel.endsBy - host.now()) / 4));
    const close = (node: number, grace: number): Promise<unknown> =>
      withinLimits(
        host,
        grace + SETTLE_TIME + REPLY_TIME,
        undefined,
        () => this.channel.call(node, { op: 'queue-close-consumers', grace }),
        (reason) => new Error(reason),
      );
    await Promise.allSettled(nodes.map(([node, grace]) => close(node, Math.min(grace, graceMax))));
  }
}
