/** The producing side of the streams of one node's entities. */

import type { BareKernel, DeferredReply } from '@troupe/actors/host';
import type { Activation } from './activation.ts';
import { CallContext } from './context.ts';
import type { Handler } from './define-entity.ts';
import { type Answer, Outcome } from './protocol.ts';
import { decodeValue, type Image } from './record.ts';

/** A stream that is not read for this many milliseconds is closed, because its reader may be gone. */
const UNREAD_MAX = 300_000;

interface Stream {
  readonly activation: Activation;
  /** Created by the first read, when the state that the opening call saw has been saved. */
  generator: AsyncGenerator<unknown> | undefined;
  readonly start: () => AsyncGenerator<unknown>;
  readonly wake: () => void;
  /** Resolved by the next save, or when the stream is closed. */
  changed: PromiseWithResolvers<void> | undefined;
  readonly reads: Set<DeferredReply>;
  readAt: number;
}

export class EntityStreams {
  private readonly kernel: BareKernel;
  private readonly answer: (reply: DeferredReply, answer: Answer) => void;
  private readonly streams = new Map<number, Stream>();
  private serial = 0;

  constructor(kernel: BareKernel, answer: EntityStreams['answer']) {
    this.kernel = kernel;
    this.answer = answer;
  }

  open(activation: Activation, handler: Handler, payload: unknown): number {
    const id = ++this.serial;
    const ctx = new CallContext(activation, { changes: () => this.changes(id, stream) });
    const stream: Stream = {
      activation,
      generator: undefined,
      start: () => handler.run(decodeValue((activation.saved as Image).state), payload, ctx) as AsyncGenerator<unknown>,
      wake: () => {
        stream.changed?.resolve();
        stream.changed = undefined;
      },
      changed: undefined,
      reads: new Set(),
      readAt: this.kernel.timers.now(),
    };
    this.streams.set(id, stream);
    (activation.streams ??= new Set()).add(stream.wake);
    return id;
  }

  async next(id: number, reply: DeferredReply): Promise<void> {
    const stream = this.streams.get(id);
    if (stream === undefined) return this.answer(reply, [Outcome.Moved]);
    stream.reads.add(reply);
    let answer: Answer;
    try {
      const { done, value } = await (stream.generator ??= stream.start()).next();
      answer = [Outcome.Value, { done, value: done ? undefined : value }];
    } catch (error) {
      answer = [Outcome.Error, error];
    }
    stream.readAt = this.kernel.timers.now();
    if (stream.reads.delete(reply)) this.answer(reply, answer);
  }

  close(id: number): void {
    const stream = this.streams.get(id);
    if (stream === undefined) return;
    const { activation, generator, reads } = stream;
    this.streams.delete(id);
    activation.streams?.delete(stream.wake);
    if (activation.streams?.size === 0) activation.streams = undefined;
    for (const reply of reads) this.answer(reply, [Outcome.Moved]);
    reads.clear();
    stream.wake();
    generator
      ?.return(undefined)
      .catch((err: unknown) => this.kernel.host.log.error({ err }, 'closing a stream failed'));
  }

  closeAll(matches: (activation: Activation) => boolean): void {
    for (const [id, { activation }] of this.streams) if (matches(activation)) this.close(id);
  }

  /** Closes the streams whose readers have gone. */
  sweep(now: number): void {
    for (const [id, { reads, readAt }] of this.streams)
      if (reads.size === 0 ? now - readAt > UNREAD_MAX : reads.values().every(({ settled }) => settled)) this.close(id);
  }

  private async *changes(id: number, stream: Stream): AsyncGenerator<unknown> {
    let seen: Uint8Array | undefined;
    while (this.streams.has(id)) {
      const { state } = stream.activation.saved as Image;
      if (seen === undefined || Buffer.compare(state, seen) !== 0) yield decodeValue((seen = state));
      else await (stream.changed ??= Promise.withResolvers()).promise;
    }
  }
}
