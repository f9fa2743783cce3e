/** A transport wrapper that adds a logical timestamp to every frame. */

import type { Transport } from '../host/host.ts';
import type { Backlog } from '../nodes/backlog.ts';
import type { Causality } from './causality.ts';
import { besidePayload } from './postmark.ts';

export class StampingTransport implements Transport {
  private readonly inner: Transport;
  private readonly causality: Causality;
  private readonly flushEarly: (() => void) | undefined;

  constructor(inner: Transport, causality: Causality) {
    this.inner = inner;
    this.causality = causality;
    this.flushEarly = inner.deferEarlyFlush?.();
  }

  readonly send: Transport['send'] = (node, type, kind, target, sender, correlation, deadline, payload, extra) => {
    const { clock, recorder } = this.causality;
    clock.tick();
    const { lamport } = clock;
    const times = clock.copy();
    const beside = besidePayload(lamport, times, extra);
    const hasRoom = this.inner.send(node, type, kind, target, sender, correlation, deadline, payload, beside);
    // Record after sending, because `send` throws if the payload is rejected.
    recorder?.sent(node, type, kind, target, payload, lamport, times);
    // A kill between publishing and recording would leave a receipt without its send in the trace.
    this.flushEarly?.();
    return hasRoom;
  };

  flush(): void {
    this.inner.flush();
  }

  hasRoom(node: number, target?: number): boolean {
    return this.inner.hasRoom(node, target);
  }

  hasUnread(node: number): boolean {
    return this.inner.hasUnread?.(node) ?? true;
  }

  hasInbound(node: number): boolean {
    return this.inner.hasInbound?.(node) ?? true;
  }

  onRoom(node: number, resume: () => void, target?: number): void {
    this.inner.onRoom(node, resume, target);
  }

  backlogOf(node: number): Backlog | undefined {
    return this.inner.backlogOf?.(node);
  }
}
