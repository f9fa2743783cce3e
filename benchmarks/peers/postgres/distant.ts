/** A TCP proxy that makes a PostgreSQL server seem distant. It runs in a thread of its own. */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { isMainThread, parentPort, Worker, workerData } from 'node:worker_threads';

/** Returns the URL of a proxy that adds `roundTrip` milliseconds to each request. */
export async function distant(url: string, roundTrip: number): Promise<{ readonly url: string } & AsyncDisposable> {
  const proxied = new URL(url);
  const worker = new Worker(new URL(import.meta.url), { workerData: { port: Number(proxied.port), roundTrip } });
  [proxied.port] = await once(worker, 'message');
  return { url: proxied.href, [Symbol.asyncDispose]: async () => void (await worker.terminate()) };
}

function serve({ port, roundTrip }: { port: number; roundTrip: number }): void {
  const waiting: { readonly dueAt: number; deliver(): void }[] = [];
  const cell = new Int32Array(new SharedArrayBuffer(4));
  // Timers have a resolution of one millisecond, so the thread waits in short steps, and reads between them.
  function pump(): void {
    while (waiting[0] !== undefined && waiting[0].dueAt <= performance.now()) waiting.shift()?.deliver();
    if (waiting[0] === undefined) return;
    Atomics.wait(cell, 0, 0, Math.min(0.2, waiting[0].dueAt - performance.now()));
    setImmediate(pump);
  }
  function forward(from: Socket, to: Socket): void {
    const later = (deliver: () => void): void => {
      if (waiting.push({ dueAt: performance.now() + roundTrip / 2, deliver }) === 1) setImmediate(pump);
    };
    from.on('data', (data) => later(() => to.write(data)));
    from.on('error', () => {}).on('close', () => later(() => to.destroy()));
  }
  const server = createServer({ noDelay: true }, (client) => {
    const upstream = connect({ port, host: '127.0.0.1', noDelay: true });
    forward(client, upstream);
    forward(upstream, client);
  });
  server.listen(0, '127.0.0.1', () => parentPort?.postMessage(String((server.address() as AddressInfo).port)));
}

if (!isMainThread && workerData?.roundTrip !== undefined) serve(workerData);
