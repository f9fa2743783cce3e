/**
 * Hands the members' tables to the clients of a process, through the main node.
 *
 * A terminated thread cannot close its tables, and a busy client may learn of the exit long after the member has
 * restarted and acknowledged writes. The main node learns of it before the restart, so it closes them for all clients.
 */
import type { Ref } from '@troupe/actors';
import { type BareKernel, type Channel, type KernelListener, Names } from '@troupe/actors/host';
import { isString } from '../../core/guards.ts';
import type { ShareReply, ShareRequest } from './publisher.ts';
import type { MemberTable } from './quorum-reader.ts';
import { hasVirtualTime } from './read-budget.ts';
import { ReadTable } from './read-table.ts';

type TableMessage = { readonly op: 'dht-table'; readonly name: string };
type Member = Ref<{ request(request: ShareRequest): ShareReply }>;

interface Issued {
  readonly node: string;
  readonly buffer: SharedArrayBuffer;
  readonly clockOffset: number;
}

const MAIN_NODE = 0;
/** In milliseconds. */
export const OPEN_TIMEOUT = 1_000;

export class TableRegistry implements KernelListener {
  readonly #kernel: BareKernel;
  readonly #channel: Channel<TableMessage>;
  /** By the name of the member's actor. Only the main node has any. */
  readonly #issued = new Map<string, Issued>();
  #exits = 0;

  constructor(kernel: BareKernel) {
    this.#kernel = kernel;
    this.#channel = kernel.control.register<TableMessage>({
      'dht-table': {
        fields: [['name', isString]],
        handle: (from, { name }) => (kernel.nodes.isRemote(from) ? undefined : this.#issue(name)),
      },
    });
  }

  /** Resolves with the table of the member actor that has this name, or with `undefined` if it is not running here. */
  async open(name: string): Promise<MemberTable | undefined> {
    const issued = (await this.#channel.call(MAIN_NODE, { op: 'dht-table', name })) as Issued | undefined;
    return issued && { table: new ReadTable(issued.buffer), clockOffset: issued.clockOffset };
  }

  onNodeDown(index: number): void {
    this.#exits++;
    for (const { node, buffer } of this.#issued.values()) {
      if (node === this.#kernel.nodeName(index)) new ReadTable(buffer).close();
    }
    this.releaseClosed();
  }

  releaseClosed(): void {
    for (const [name, { buffer }] of this.#issued) if (new ReadTable(buffer).isClosed) this.#issued.delete(name);
  }

  async #issue(name: string): Promise<Issued | undefined> {
    this.releaseClosed();
    if (this.#issued.has(name)) return this.#issued.get(name);
    const kernel = this.#kernel;
    const member = (await kernel.use(Names).find(name)) as Member | undefined;
    if (member === undefined) return undefined;
    const [exits, askedAt] = [this.#exits, kernel.timers.now()];
    const request = { kind: 'share', isSmall: hasVirtualTime(kernel) } as const;
    const { buffer, now } = await member.ask.request(request, { timeout: OPEN_TIMEOUT });
    // The member may have stopped since it replied.
    if (exits !== this.#exits || new ReadTable(buffer).isClosed) return undefined;
    // The member's clock is rounded down to a millisecond.
    this.#issued.set(name, { node: member.node, buffer, clockOffset: now + 1 - askedAt });
    return this.#issued.get(name);
  }
}
