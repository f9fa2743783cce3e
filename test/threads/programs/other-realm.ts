/** Sends and restores binary values with the globals that Jest sets: two classes come from another realm. */
import { runInNewContext } from 'node:vm';
import type { RefOf } from 'troupe';

Object.assign(globalThis, runInNewContext('({ ArrayBuffer, Uint8Array })'));
const { createSystem, move } = await import('troupe');
const { decodeSnapshot, encodeSnapshot } = await import('troupe/snapshot');
const { EchoStore } = await import('../fixtures/echo-store.ts');

const LARGE = 100_000;
const NODES = ['main', 'n1'];
const values = (): object[] => [
  new Float32Array([1, 2]),
  new BigInt64Array(2).fill(3n),
  new Uint32Array(LARGE).fill(4),
  new Uint32Array(LARGE).fill(5).buffer,
  new DataView(new Int16Array([6]).buffer),
  move(new Float64Array([7])),
  move(new Uint16Array([8]).buffer),
];

function describe(value: unknown): string {
  const bytes = Buffer.from(ArrayBuffer.isView(value) ? value.buffer : (value as ArrayBuffer));
  return `${(value as object).constructor.name} ${bytes.length} ${bytes.toString('hex', 0, 8)}`;
}

const options = { nodes: 1, logLevel: 'fatal', askTimeout: 60_000 } as const;
const lists: string[][] = [];
const original = await createSystem(options);
for (const node of NODES) {
  const store = await original.spawn(EchoStore, undefined, { node, name: `on ${node}` });
  lists.push((await Promise.all(values().map((value) => store.ask.keep(value)))).map(describe));
}
const bytes = encodeSnapshot(await original.snapshot({ timeout: 60_000 }));
await original[Symbol.asyncDispose]();

const restored = await createSystem({ ...options, restore: decodeSnapshot(bytes) });
for (const node of NODES) {
  const store = (await restored.whereis(`on ${node}`)) as RefOf<typeof EchoStore>;
  lists.push((await store.ask.values()).map(describe));
}
await restored[Symbol.asyncDispose]();
console.log(JSON.stringify(lists));
