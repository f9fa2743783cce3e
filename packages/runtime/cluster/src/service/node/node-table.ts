/**
 * Assigns indexes to the nodes of other processes. The table is in shared memory, so all threads of a process agree on
 * the indexes, and refs cross the rings between them without translation.
 *
 * It only grows, and uses no lock, because a thread may be terminated at any point. A thread writes a record into space
 * that it has reserved, and publishes it with one compare-and-exchange on the first free slot.
 */

import { actorError } from '@troupe/actors';
import { REMOTE_FIRST } from '@troupe/actors/host';

/** A node of another process. */
export interface RemoteNode {
  /** The incarnation of its process, a dot, and its index within that process. */
  readonly id: string;
  readonly process: string;
  /** Its name within that process. */
  readonly name: string;
}

/** The shared memory of a table. */
export interface NodeTableMemory {
  /** The number of reserved bytes, followed by one slot per node with the offset of its record plus 1. */
  readonly slots: SharedArrayBuffer;
  /** Each record is its length (1 byte) and three lines of text. */
  readonly records: SharedArrayBuffer;
}

/** The most nodes that a process can get to know while it runs. Addresses pack a node's index into 21 bits. */
const REMOTE_NODES_MAX = 1 << 20;
const RECORD_BYTES_MAX = 256;
const GROWTH_BYTES = 1 << 16;

/** Pages are not resident until they are written. */
export const createNodeTableMemory = (nodesMax = REMOTE_NODES_MAX): NodeTableMemory => ({
  slots: new SharedArrayBuffer(4 * (1 + nodesMax)),
  records: new SharedArrayBuffer(0, { maxByteLength: nodesMax * RECORD_BYTES_MAX + GROWTH_BYTES }),
});

export const incarnationOf = (id: string): string => id.slice(0, id.indexOf('.'));

export class NodeTable {
  private readonly slots: Int32Array;
  private readonly records: SharedArrayBuffer;
  private readonly nodesMax: number;
  /** This thread's copy of the published records. */
  private readonly nodes: RemoteNode[] = [];
  private readonly indexes = new Map<string, number>();

  constructor({ slots, records }: NodeTableMemory) {
    this.slots = new Int32Array(slots);
    this.records = records;
    this.nodesMax = this.slots.length - 1;
  }

  at(index: number): RemoteNode | undefined {
    if (index < REMOTE_FIRST) return undefined;
    if (index - REMOTE_FIRST >= this.nodes.length) this.catchUp();
    return this.nodes[index - REMOTE_FIRST];
  }

  indexOf(id: string): number | undefined {
    if (!this.indexes.has(id)) this.catchUp();
    return this.indexes.get(id);
  }

  /** Returns the indexes of the known nodes of a process. */
  indexesOf(incarnation: string): number[] {
    this.catchUp();
    return Array.from({ length: REMOTE_FIRST }, (_, node) => this.indexes.get(`${incarnation}.${node}`) ?? []).flat();
  }

  /** Returns the index of a node, after adding it if it is new. @throws TROUPE_NODE_BUSY if the table is full */
  add(node: RemoteNode): number {
    let offset: number | undefined;
    for (;;) {
      const index = this.indexOf(node.id);
      if (index !== undefined) return index;
      if (this.nodes.length >= this.nodesMax)
        throw actorError(
          'TROUPE_NODE_BUSY',
          `This process has met ${this.nodesMax} nodes of other processes, which is the limit. Restart it.`,
        );
      offset ??= this.write(node);
      Atomics.compareExchange(this.slots, 1 + this.nodes.length, 0, offset + 1);
    }
  }

  private write({ id, process, name }: RemoteNode): number {
    const text = Buffer.from(`${id}\n${process}\n${name}`);
    const offset = Atomics.add(this.slots, 0, 1 + text.length);
    const end = offset + 1 + text.length;
    try {
      if (end > this.records.byteLength) this.records.grow(end + GROWTH_BYTES);
    } catch {
      // Another thread has grown it further in the meantime.
    }
    new Uint8Array(this.records, offset, end - offset).set([text.length, ...text]);
    return offset;
  }

  private catchUp(): void {
    while (this.nodes.length < this.nodesMax) {
      const start = Atomics.load(this.slots, 1 + this.nodes.length);
      if (start === 0) return;
      const [length] = new Uint8Array(this.records, start - 1, 1);
      const text = Buffer.from(new Uint8Array(this.records, start, length)).toString();
      const [id, process, name] = text.split('\n') as [string, string, string];
      this.indexes.set(id, REMOTE_FIRST + this.nodes.length);
      this.nodes.push({ id, process, name });
    }
  }
}
