/** Large values, sent to another thread in requests. The receiver replies with a checksum, which the sender verifies. */
import { hash } from 'node:crypto';
import { type Bench, timed } from '../harness/outcome.ts';
import { rate, type Workload } from './workload.ts';

interface Payload {
  readonly what: string;
  readonly make: () => unknown;
  readonly inFlight: number;
  readonly count: number;
}

const KIB = 1_024;
const MIB = KIB * KIB;

const list = <T>(length: number, item: (index: number) => T): T[] => Array.from({ length }, (_, index) => item(index));
const bytes = (length: number) => () => Buffer.alloc(length, 'a pattern of bytes.');
/** Decodes the text, so that it is one flat string, like the contents of a file. */
const text = (phrase: string) => () => Buffer.from(''.padEnd(1_000_000, phrase)).toString();
const uuid = (index: number): string => hash('md5', String(index)).replace(/(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-');
const entries = () => list(1_000, (index) => [`user:${index * 7_919}`, index] as const);
const row = (id: number) => ({ id, name: `user ${id}`, score: id / 8 + 0.1, isActive: id % 3 === 0 });

const VALUES: Readonly<Record<string, Payload>> = {
  'buffer-1k': { what: 'a Buffer of 1 KiB', make: bytes(KIB), inFlight: 8, count: 10_000 },
  'buffer-16k': { what: 'a Buffer of 16 KiB', make: bytes(16 * KIB), inFlight: 8, count: 4_000 },
  'buffer-1m': { what: 'a Buffer of 1 MiB', make: bytes(MIB), inFlight: 1, count: 150 },
  'buffer-16m': { what: 'a Buffer of 16 MiB', make: bytes(16 * MIB), inFlight: 1, count: 8 },
  'ascii-1m': { what: 'a million ASCII characters', make: text('Some plain text. '), inFlight: 1, count: 120 },
  'cjk-1m': { what: 'a million CJK characters', make: text('演员在线程之间传递消息'), inFlight: 1, count: 60 },
  'map-1k': { what: 'a Map of 1,000 strings to numbers', make: () => new Map(entries()), inFlight: 1, count: 400 },
  'objects-100k': { what: '100,000 objects of four fields', make: () => list(100_000, row), inFlight: 1, count: 2 },
  'keys-1k': {
    what: 'an object with 1,000 dynamic keys',
    make: () => Object.fromEntries(entries()),
    inFlight: 1,
    count: 300,
  },
  'uuids-10k': { what: 'an array of 10,000 UUIDs', make: () => list(10_000, uuid), inFlight: 1, count: 80 },
};

export const PAYLOADS: readonly Workload[] = Object.entries(VALUES).map(([name, { what, inFlight, count }]) => ({
  name,
  about: `Requests that carry ${what} to another thread, with ${inFlight} in flight.`,
  results: [rate(name, 'asks/s')],
  count,
  warmsAfter: 10 * count,
}));

/** A request to the other thread, which answers with `checksum(request)`. */
export interface Delivery {
  readonly value: unknown;
  /** Whether to read all of the value. That costs more than sending it, so timed requests read only a sample. */
  readonly isThorough: boolean;
}

export function checksum({ value, isThorough }: Delivery): string {
  if (isThorough)
    return hash('md5', value instanceof Uint8Array ? value : JSON.stringify(value instanceof Map ? [...value] : value));
  if (value instanceof Map) return `${value.size} ${value.get('user:7919')}`;
  if (typeof value === 'string' || value instanceof Uint8Array) return `${value.length} ${value[value.length - 1]}`;
  return JSON.stringify(Array.isArray(value) ? value.at(-1) : Reflect.get(value as object, 'user:7919'));
}

export interface Receiver {
  ask(delivery: Delivery): Promise<string>;
  close(): Promise<void>;
}

export function payloadWorkloads(start: () => Promise<Receiver>): Record<string, () => Promise<Bench>> {
  return Object.fromEntries(
    Object.entries(VALUES).map(([name, payload]) => [name, async () => prepare(await start(), payload)]),
  );
}

async function prepare(receiver: Receiver, { what, make, inFlight }: Payload): Promise<Bench> {
  const delivery = { value: make(), isThorough: false };
  const expected = checksum(delivery);
  const verify = async (): Promise<void> => {
    const thorough = { ...delivery, isThorough: true };
    if ((await receiver.ask(thorough)) !== checksum(thorough))
      throw new Error(`The receiver got a wrong copy of ${what}.`);
  };
  await verify();
  return {
    run(count) {
      let [sent, handled] = [0, 0];
      const loop = async (): Promise<void> => {
        while (sent++ < count) if ((await receiver.ask(delivery)) === expected) handled++;
      };
      return timed(
        count,
        () => Promise.all(list(inFlight, loop)),
        () => handled,
      );
    },
    // Warm code takes other paths than the first request did.
    close: () => verify().finally(receiver.close),
  };
}
