/**
 * Counts dead letters on the node where they occur, and reports them to the main node.
 *
 * Letters are sent in batches, after a short delay or before this node's next control reply. So an actor's letters are
 * listed by the time its `stop` resolves. A letter is not listed if the buffer overflows or the node exits first, but
 * it is still counted, because the counters outlive the node.
 */

import { type Cell, KIND_MASK, type Origin } from '../cell/cell.ts';
import type { Milliseconds } from '../host/host.ts';
import type { Kernel } from '../kernel/kernel.ts';
import { Stat } from '../kernel/stats.ts';
import { Held } from '../mailbox/held.ts';
import { payloadSize } from '../mailbox/payload-size.ts';
import { MAIN_NODE } from '../nodes/wire.ts';
import type { ActorRef } from '../send/ref.ts';
import { type DeadLetterReason, REASONS, type SentLetter } from './dead-letter.ts';
import { DeadLetterBox } from './dead-letter-box.ts';
import { DeadLetterList } from './dead-letter-list.ts';

/** How long letters are buffered to form a batch. */
const BATCH_WAIT: Milliseconds = 20;
/** The most letters per frame. */
const BATCH_MAX = 64;
/** The approximate size limit of a frame in bytes. A single letter may exceed it. */
const BATCH_BYTES_MAX = 1 << 20;
/** The approximate size limit of the buffer in bytes. The oldest letters beyond it are only counted. */
const WAITING_BYTES_MAX = 1 << 24;

interface Waiting {
  readonly letter: SentLetter;
  readonly size: number;
}

export class DeadLetters {
  /** On the main node: the letters of all nodes. */
  readonly list: DeadLetterList;
  private readonly kernel: Kernel;
  /** On a worker node: the letters not yet sent to the main node, oldest first. */
  private waiting = new DeadLetterBox<Waiting>();

  constructor(kernel: Kernel) {
    this.kernel = kernel;
    this.list = new DeadLetterList(kernel);
  }

  add(target: ActorRef, kind: number, payload: unknown, reason: DeadLetterReason, origin?: Origin): void {
    this.count(reason, 1);
    const { kernel } = this;
    const at = kernel.host.clock.wall();
    const letter = { target, kind: kind & KIND_MASK, payload, reason, sender: this.senderOf(origin), at };
    if (kernel.index === MAIN_NODE) return this.list.add(kernel.index, letter);
    if (this.waiting.last === undefined) kernel.timers.after(BATCH_WAIT, () => this.sendToMain());
    this.waiting.add({ letter, size: payloadSize(payload, WAITING_BYTES_MAX) }, WAITING_BYTES_MAX);
  }

  /** Counts messages without listing them. */
  count(reason: DeadLetterReason, messages: number): void {
    const { stats } = this.kernel;
    (stats[Stat.DeadLetters] as number) += messages;
    (stats[Stat[REASONS[reason]]] as number) += messages;
  }

  sendToMain(): void {
    if (this.waiting.last === undefined) return;
    const { kept } = this.waiting;
    this.waiting = new DeadLetterBox();
    let batch: SentLetter[] = [];
    let bytes = 0;
    for (const { letter, size } of kept) {
      if (batch.length === BATCH_MAX || (bytes + size > BATCH_BYTES_MAX && batch.length > 0)) {
        this.send(batch);
        batch = [];
        bytes = 0;
      }
      batch.push(letter);
      bytes += size;
    }
    this.send(batch);
  }

  private send(letters: readonly SentLetter[]): void {
    try {
      this.kernel.departures.control(MAIN_NODE, { op: 'dead-letters', letters });
    } catch (refused) {
      // A `share`d payload may be unable to leave the thread. Retry one by one, so that only that letter is left out.
      if (letters.length > 1) for (const letter of letters) this.send([letter]);
      else this.kernel.host.log.debug({ err: refused }, 'a dead letter could not be sent to the main node');
    }
  }

  private senderOf(origin: Origin): ActorRef | undefined {
    const sender = origin instanceof Held ? origin.origin : origin;
    if (typeof sender === 'number') return this.kernel.current.senderOf(sender, undefined);
    return (sender as Partial<Cell> | undefined)?.ref;
  }
}
