/** Finds out when another node has read all tells and asks that this node sent to it. */

import type { KernelListener } from '../kernel/extension.ts';
import type { Kernel } from '../kernel/kernel.ts';
import type { Channel } from '../nodes/control.ts';
import { isCount, TIE } from '../nodes/wire.ts';

interface BarrierMessage {
  /** A barrier travels on the data lane, behind the messages. */
  readonly op: 'barrier' | 'barrier-passed';
  readonly id: number;
}

type BarrierKernel = Pick<Kernel, 'control' | 'index' | 'isUp'>;

export class LaneBarriers implements KernelListener {
  private readonly kernel: BarrierKernel;
  private readonly channel: Channel<BarrierMessage>;
  private readonly waiting = new Map<number, { readonly node: number; readonly resolve: () => void }>();
  private serial = 0;

  constructor(kernel: BarrierKernel) {
    this.kernel = kernel;
    const fields = [['id', isCount]] as const;
    this.channel = kernel.control.register<BarrierMessage>({
      barrier: {
        fields,
        handle: () => {},
        handleInOrder: (from, { id }) => this.channel.send(from, { op: 'barrier-passed', id }),
      },
      'barrier-passed': { fields, kind: TIE, handle: (from, { id }) => this.pass(from, id) },
    });
  }

  /** Resolves when the node has read all earlier tells and asks from this node, or has exited. */
  whenRead(node: number): Promise<void> {
    if (node === this.kernel.index || !this.kernel.isUp(node)) return Promise.resolve();
    return new Promise((resolve) => {
      const id = ++this.serial;
      this.waiting.set(id, { node, resolve });
      this.channel.sendInOrder(node, { op: 'barrier', id });
    });
  }

  onNodeDown(node: number): void {
    for (const id of this.waiting.keys()) this.pass(node, id);
  }

  private pass(node: number, id: number): void {
    const barrier = this.waiting.get(id);
    if (barrier?.node !== node) return;
    this.waiting.delete(id);
    barrier.resolve();
  }
}
