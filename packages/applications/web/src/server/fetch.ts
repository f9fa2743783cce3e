/** Connects a responder to servers that use `Request` and `Response`, such as Hono. */

import { alreadyRead } from './body.ts';
import type { EventStream, Responder } from './responder.ts';

export async function handleFetch(responder: Responder, request: Request): Promise<Response> {
  const url = new URL(request.url);
  const { status, headers, body } = await responder.respond({
    method: request.method,
    url,
    headers: { host: url.host, ...Object.fromEntries(request.headers) },
    raw: request,
    read() {
      if (request.bodyUsed) throw alreadyRead();
      return request.body?.values({ preventCancel: true }) ?? [];
    },
  });
  // A client's retries would keep its connection busy, and `server.close` would never finish.
  if (responder.isClosed) headers['connection'] = 'close';
  return new Response(typeof body === 'string' ? body : streamOf(body, request.signal), { status, headers });
}

function streamOf({ link, chunks }: EventStream, signal: AbortSignal): ReadableStream<Uint8Array> {
  const close = (): void => link.close();
  if (signal.aborted) close();
  signal.addEventListener('abort', close);
  return new ReadableStream(
    {
      start(controller) {
        link.onStall = () => controller.error(new Error('The gateway closed a stream whose reader had stalled.'));
      },
      async pull(controller) {
        const { done, value } = await chunks.next();
        if (!done) return controller.enqueue(Buffer.from(value));
        close();
        controller.close();
      },
      cancel: close,
    },
    { highWaterMark: 0 },
  );
}
