/**
 * The waiting tasks of one module, in memory that the pool shares with every thread that has imported the module.
 *
 * Unlike the ring between two nodes, this one has many readers. A task belongs to no thread until a thread claims it to
 * start it. It therefore never waits behind a long task while another thread is free, and it outlives any failed thread.
 *
 * The status of a slot is its task's ticket while the task waits. One compare-exchange decides between the threads that
 * claim the task and the pool that revokes it, so no task runs twice. A thread copies the slot before it claims it, and the
 * pool can reuse a claimed slot immediately.
 */

import type { Milliseconds } from '@troupe/actors';
import { Queue } from '@troupe/actors/internal';
import { type HostBytes, hostBytes, putBytes } from '@troupe/codec/internal';

/** A larger input is posted to the thread that claims its task. */
export const INPUT_BYTES_MAX: number = 512 * 1_024;
/** Further tasks wait in the pool's own memory. */
const SLOTS = 1_024;
/** Pages that no task has written take no memory. */
const DATA_BYTES = 4 * INPUT_BYTES_MAX;

/** The ring wraps around early once this much of its front is free, so that its memory stays in the CPU's cache. */
const CACHED_BYTES = INPUT_BYTES_MAX;
/** Up to this length, a loop copies faster than a view and a native call. */
const SHORT_BYTES = 48;

/** The number of slots written so far. It wraps around. */
const TAIL = 0;
const HEADER_WORDS = 32;
const SLOT_WORDS = 16;
const DATA_OFFSET = 4 * (HEADER_WORDS + SLOTS * SLOT_WORDS);

/** The words of a slot. The status is a ticket, `REVOKED`, or the negated id of the thread that has claimed the task. */
const STATUS = 0;
const SEQUENCE = 1;
const FUNCTION = 2;
const WANTS_BYTES = 3;
const START = 4;
const LENGTH = 5;
/** The floats of a slot, which follow its words. */
const SUBMITTED_AT = 3;
const ANNOUNCED = 4;
const REVOKED = 0;

const slotOf = (sequence: number): number => HEADER_WORDS + (sequence & (SLOTS - 1)) * SLOT_WORDS;

function copy(source: Uint8Array, start: number, length: number, target: HostBytes, at: number): void {
  if (length > SHORT_BYTES)
    putBytes(target, length === source.length ? source : source.subarray(start, start + length), at);
  else for (let index = 0; index < length; index++) target[at + index] = source[start + index]!;
}

/** What a thread needs to know about a task, apart from its input. */
export interface TaskHeader {
  /** A positive integer that identifies the task among those of the pool. */
  ticket: number;
  functionId: number;
  submittedAt: Milliseconds;
  /** The position in the module's announcements that the input depends on, or 0 if it is self-contained. */
  announced: number;
  /** Whether the outcome must be self-contained, because the pool forwards it to another node. */
  wantsBytes: boolean;
}

export interface RingEntry extends TaskHeader {
  /** The index of the slot's first word, or 0 if the entry has no slot. */
  slot: number;
  /** The last status of its slot, once that has been freed. */
  status: number;
}

class TaskRing {
  readonly memory: SharedArrayBuffer;
  protected readonly words: Int32Array;
  protected readonly floats: Float64Array;

  constructor(memory: SharedArrayBuffer = new SharedArrayBuffer(DATA_OFFSET + DATA_BYTES)) {
    this.memory = memory;
    this.words = new Int32Array(memory);
    this.floats = new Float64Array(memory);
  }
}

/** The pool's side. */
export class TaskRingWriter<Entry extends RingEntry> extends TaskRing {
  private readonly data: HostBytes = hostBytes(new Uint8Array(this.memory, DATA_OFFSET));
  /** The entries that have a slot, oldest first. */
  private readonly entries = new Queue<Entry>();
  private tail = 0;
  /** The end of the newest input in `data`. */
  private end = 0;

  /** The oldest entry that is neither claimed nor revoked. */
  get first(): Entry | undefined {
    this.freeSlots();
    return this.entries.size > 0 ? this.entries.peek() : undefined;
  }

  /** The number of entries from `first` on. */
  get waiting(): number {
    this.freeSlots();
    return this.entries.size;
  }

  /**
   * Offers a task to the threads.
   *
   * @param input Empty if the thread must ask for the input.
   * @returns false if the ring is full
   */
  push(entry: Entry, input: Uint8Array): boolean {
    const start = this.allocate(input.length);
    if (start < 0) return false;
    const { words, floats } = this;
    const slot = (entry.slot = slotOf(this.tail));
    copy(input, 0, input.length, this.data, start);
    // Aligned inputs are faster to copy.
    this.end = (start + input.length + 7) & ~7;
    words[slot + SEQUENCE] = this.tail;
    words[slot + FUNCTION] = entry.functionId;
    words[slot + WANTS_BYTES] = entry.wantsBytes ? 1 : 0;
    words[slot + START] = start;
    words[slot + LENGTH] = input.length;
    floats[(slot >> 1) + SUBMITTED_AT] = entry.submittedAt;
    floats[(slot >> 1) + ANNOUNCED] = entry.announced;
    this.entries.push(entry);
    Atomics.store(words, slot + STATUS, entry.ticket);
    Atomics.store(words, TAIL, (this.tail = (this.tail + 1) | 0));
    return true;
  }

  /** Makes sure that no thread starts a task. @returns false if a thread has claimed it */
  revoke(entry: Entry): boolean {
    return this.replaceTicket(entry, REVOKED);
  }

  /** Makes every claim with the task's present ticket fail. @returns false if a thread has claimed it */
  replaceTicket({ slot, ticket }: Entry, replacement: number): boolean {
    return slot !== 0 && Atomics.compareExchange(this.words, slot + STATUS, ticket, replacement) === ticket;
  }

  /** Returns the id of the thread that has claimed a task, or a number below 1 if none has. */
  claimantOf({ slot, status }: Entry): number {
    return -(slot === 0 ? status : Atomics.load(this.words, slot + STATUS));
  }

  private freeSlots(): void {
    const { entries, words } = this;
    while (entries.size > 0) {
      const entry = entries.peek();
      const status = Atomics.load(words, entry.slot + STATUS);
      if (status > 0) return;
      entry.status = status;
      entry.slot = 0;
      entries.shift();
    }
  }

  /** Returns the offset for the next input, or -1 if it has no slot or does not fit. */
  private allocate(length: number): number {
    const start = this.findRange(length);
    if (start >= 0) return start;
    this.freeSlots();
    return this.findRange(length);
  }

  private findRange(length: number): number {
    const { entries, end } = this;
    if (entries.size === 0) return 0;
    if (entries.size === SLOTS) return -1;
    if (length === 0) return end;
    const oldest = this.words[entries.peek().slot + START]!;
    if (end < oldest) return end + length + 8 < oldest ? end : -1;
    const fitsFront = length + 8 < oldest;
    if (fitsFront && oldest >= CACHED_BYTES) return 0;
    return end + length <= DATA_BYTES ? end : fitsFront ? 0 : -1;
  }
}

/** A claimed task. The next claim overwrites it. */
export class ClaimedTask implements TaskHeader {
  ticket = 0;
  functionId = 0;
  submittedAt: Milliseconds = 0;
  announced = 0;
  wantsBytes = false;
  /** Starts with the encoded input. */
  readonly input: HostBytes = hostBytes(new Uint8Array(INPUT_BYTES_MAX));
  /** 0 if the thread must ask for the input. */
  inputLength = 0;
}

/** A thread's side. */
export class TaskRingReader extends TaskRing {
  private readonly data = new Uint8Array(this.memory, DATA_OFFSET);
  /** No task before this one is waiting. */
  private next = (Atomics.load(this.words, TAIL) - SLOTS) | 0;
  /** The last known tail. Reading it for every task would keep taking its cache line from the pool. */
  private tail = this.next;

  /** Returns the ticket of the oldest waiting task, or 0 if there is none. */
  peek(): number {
    const { words } = this;
    for (; this.next !== this.tail || this.readTail(); this.next = (this.next + 1) | 0) {
      const slot = slotOf(this.next);
      if (words[slot + STATUS]! <= 0) continue;
      const status = Atomics.load(words, slot + STATUS);
      if (status > 0 && words[slot + SEQUENCE] === this.next) return status;
    }
    return 0;
  }

  /** Claims the task that `peek` has found. @returns false if it is gone, and `task` is then invalid */
  claim(ticket: number, threadId: number, task: ClaimedTask): boolean {
    const { words, floats } = this;
    const slot = slotOf(this.next);
    const start = words[slot + START]!;
    task.ticket = ticket;
    task.functionId = words[slot + FUNCTION]!;
    task.wantsBytes = words[slot + WANTS_BYTES] === 1;
    task.submittedAt = floats[(slot >> 1) + SUBMITTED_AT]!;
    task.announced = floats[(slot >> 1) + ANNOUNCED]!;
    task.inputLength = words[slot + LENGTH]!;
    copy(this.data, start, task.inputLength, task.input, 0);
    return Atomics.compareExchange(words, slot + STATUS, ticket, -threadId) === ticket;
  }

  /** @returns whether there are further slots */
  private readTail(): boolean {
    const tail = (this.tail = Atomics.load(this.words, TAIL));
    if ((tail - this.next) >>> 0 > SLOTS) this.next = (tail - SLOTS) | 0;
    return this.next !== tail;
  }
}
