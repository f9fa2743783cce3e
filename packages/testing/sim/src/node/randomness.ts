/** Seeded versions of `Math.random` and the random functions of `crypto`. The real functions validate the arguments. */
import { randomFillSync } from 'node:crypto';
import type { AnyFunction } from '../guards/guards.ts';
import type { Call, StandIn, StandIns } from './stand-in.ts';
import { completeJob } from './thread-pool.ts';

/** A filled buffer of this size may be a library's cache of random bytes, as in uuid, nanoid and ws. */
const CACHE_BYTES_MIN = 128;

type Fillable = ArrayBuffer | (ArrayBufferView & { readonly BYTES_PER_ELEMENT?: number });

const realFill = randomFillSync;

export const RANDOMNESS: StandIns = {
  'Math.random': (call) => fraction(call, 'Math.random'),
  'crypto.randomUUID': (call) => uuid(call, 4),
  'crypto.randomUUIDv7': (call) => uuid(call, 7),
  'crypto.randomBytes': withCallback(({ thread, original }, size: number) =>
    thread.randomBytes('randomBytes', (original(size) as Buffer).length),
  ),
  'crypto.randomInt': withCallback((call, first: number, second?: number) => {
    const [min, max] = second === undefined ? [0, first] : [first, second];
    call.original(min, max);
    return min + Math.floor(fraction(call, 'randomInt') * (max - min));
  }),
  'crypto.getRandomValues': (call, target: Fillable) => fill(call, call.original(target) as Fillable),
  'crypto.randomFillSync': fill,
  'crypto.randomFill': withCallback(fill),
};

function fraction({ thread }: Call, api: string): number {
  return thread.randomBytes(api, 6).readUIntBE(0, 6) / 2 ** 48;
}

function uuid({ thread }: Call, version: 4 | 7): string {
  const bytes = thread.randomBytes('randomUUID', 16);
  if (version === 7) bytes.writeUIntBE(thread.host.clock.wall(), 0, 6);
  bytes[6] = (version << 4) | (bytes.readUInt8(6) & 0x0f);
  bytes[8] = 0x80 | (bytes.readUInt8(8) & 0x3f);
  return bytes.toString('hex').replace(/(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-');
}

function fill({ node, thread }: Call, target: Fillable, offset = 0, count?: number): Fillable {
  node.unguarded(() => realFill(target as Uint8Array, offset, count));
  const view: Exclude<Fillable, ArrayBuffer> = ArrayBuffer.isView(target) ? target : new Uint8Array(target);
  const unit = view.BYTES_PER_ELEMENT ?? 1;
  const size = count === undefined ? view.byteLength - offset * unit : count * unit;
  const bytes = new Uint8Array(view.buffer, view.byteOffset + offset * unit, size);
  bytes.set(thread.randomBytes(`fill ${size}`, size));
  // The library would otherwise hand the rest of its predictable bytes to code outside the simulation.
  if (size >= CACHE_BYTES_MIN) node.afterRun.add(() => void realFill(bytes));
  return target;
}

/** Adds the form of a function that passes its result to a callback. */
function withCallback(compute: StandIn): StandIn {
  return (call, ...args) => {
    if (typeof args.at(-1) !== 'function') return compute(call, ...args);
    const callback = args.pop() as unknown as AnyFunction;
    const result = compute(call, ...args);
    return completeJob(call.thread, () => callback(null, result));
  };
}
