import { createServer, type Http2Server, type ServerHttp2Stream } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { afterEach, expect, test } from 'vitest';
import { callPatiently, connectRpc, type Rpc } from './rpc.ts';

const open: (Http2Server | Rpc)[] = [];

afterEach(() => {
  for (const each of open.splice(0).reverse()) each.close();
});

/** Connects to a gRPC server that replies with `answer`, or with an error status if that returns undefined. */
async function connected(answer: (path: string, message: Buffer) => Buffer | undefined): Promise<Rpc> {
  const server = createServer();
  server.on('stream', (stream: ServerHttp2Stream, headers) => {
    const chunks: Buffer[] = [];
    stream.on('data', (chunk: Buffer) => chunks.push(chunk));
    stream.on('end', () => {
      const reply = answer(String(headers[':path']), Buffer.concat(chunks).subarray(5));
      stream.respond({ ':status': 200, 'content-type': 'application/grpc' }, { waitForTrailers: true });
      stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': reply === undefined ? '13' : '0' }));
      const prefix = Buffer.alloc(5);
      prefix.writeUInt32BE(reply?.length ?? 0, 1);
      if (reply !== undefined) stream.write(Buffer.concat([prefix, reply]));
      stream.end();
    });
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const rpc = await connectRpc((server.address() as AddressInfo).port);
  open.push(server, rpc);
  return rpc;
}

test('each call gets its own reply, many outstanding', async () => {
  const rpc = await connected((path, message) => Buffer.from(`${path} ${message}`));
  const replies = await Promise.all(Array.from({ length: 200 }, (_, n) => rpc.call('Put', Buffer.from(`${n}`))));
  expect(replies.map(String)).toEqual(Array.from({ length: 200 }, (_, n) => `/etcdserverpb.KV/Put ${n}`));
});

test('reassembles a multi-frame reply and replenishes the flow-control window', async () => {
  const large = Buffer.alloc(50_000, 'large ');
  const rpc = await connected(() => large);
  for (let n = 0; n < 30; n++) expect((await rpc.call('Range', Buffer.from('key'))).equals(large)).toBe(true);
});

test('an error status is an error', async () => {
  const rpc = await connected((_, message) => (message.includes('bad') ? undefined : message));
  await expect(rpc.call('Put', Buffer.from('bad'))).rejects.toThrow('etcd returned an error');
  expect(String(await rpc.call('Put', Buffer.from('good')))).toBe('good');
});

test('pending and later calls fail when the connection is lost', async () => {
  const rpc = await connected(() => {
    rpc.close();
    return undefined;
  });
  await expect(rpc.call('Put', Buffer.from('x'))).rejects.toThrow('The connection to etcd was closed');
  await expect(rpc.call('Put', Buffer.from('x'))).rejects.toThrow('The connection to etcd was closed');
});

test('callPatiently retries a rejected call a limited number of times', async () => {
  const refusing = (refusals: number) => ({
    call: async (_method: string, message: Buffer) => {
      if (refusals-- > 0) throw new Error('leader changed');
      return message;
    },
    close: () => {},
  });
  const message = Buffer.from('good');
  expect(await callPatiently(refusing(2), 'Range', message)).toBe(message);
  await expect(callPatiently(refusing(Number.POSITIVE_INFINITY), 'Range', message)).rejects.toThrow('leader changed');
});
