import { connect, createServer } from 'node:net';

const SEGMENT_BYTES = 16_384;

/** Counts the traffic of a relay. */
export interface RelayLoad {
  bytes: number;
  /** The most segments that have waited on one connection. */
  backlogMax: number;
}

/**
 * Forwards the connections to `port` to the local port `target`. Their inbound data shares one limited link. The buffer
 * before that link has no bound, so a sender cannot tell from its socket that the link is full.
 */
export function slowRelay(port: number, target: number, bytesPerMillisecond: number, load: RelayLoad): void {
  let freeAt = 0;
  createServer((outer) => {
    const inner = connect(target, '127.0.0.1');
    const close = (): void => {
      inner.destroy();
      outer.destroy();
    };
    for (const socket of [inner, outer]) socket.on('error', close).on('close', close);
    inner.pipe(outer);
    const queue: Buffer[] = [];
    // Each connection sends one segment at a time, so that the connections share the link as they do with TCP.
    const sendNext = (): void => {
      const [segment] = queue;
      if (segment === undefined || inner.destroyed) return;
      freeAt = Math.max(freeAt, performance.now()) + segment.length / bytesPerMillisecond;
      setTimeout(
        () => {
          inner.write(queue.shift() as Buffer);
          sendNext();
        },
        Math.max(0, freeAt - performance.now()),
      );
    };
    outer.on('data', (chunk: Buffer) => {
      const isIdle = queue.length === 0;
      load.bytes += chunk.length;
      for (let at = 0; at < chunk.length; at += SEGMENT_BYTES) queue.push(chunk.subarray(at, at + SEGMENT_BYTES));
      load.backlogMax = Math.max(load.backlogMax, queue.length);
      if (isIdle) sendNext();
    });
  }).listen(port);
}
