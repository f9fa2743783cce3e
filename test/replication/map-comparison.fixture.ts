/** Makes random calls of a store without awaiting them, and compares their results with those of a plain Map. */
import { RandomChooser } from 'troupe/sim';
import { expect } from 'vitest';

export type Pick = <T>(options: readonly T[]) => T;

export function picker(seed: number): Pick {
  const chooser = new RandomChooser(seed);
  return (options) => options[chooser.choose('option', options.length)] as never;
}

/** The key and the new value, which is undefined after a delete. */
export type Change = readonly [key: string, value: number | undefined];

export interface Subject {
  put(key: string, value: number): Promise<unknown>;
  delete(key: string): Promise<unknown>;
  get(key: string): Promise<number | undefined>;
  keys?(): Promise<string[]>;
  increment?(key: string): Promise<number>;
  canIncrement?(key: string): boolean;
  /** Deletes every key. */
  clear?(): Promise<unknown>;
  /** Starts a watch, and returns the function that reads its first changes. */
  watch?(): (count: number) => Promise<Change[]>;
}

interface Run {
  readonly pick: Pick;
  sleep(milliseconds: number): Promise<unknown>;
  isOver(calls: number): boolean;
}

const KEYS = ['a', 'b', 'c', 'strong/a', 'strong/b'];
const KINDS = ['put', 'put', 'put', 'get', 'get', 'get', 'delete', 'increment', 'keys', 'rare'] as const;

export async function compareWithMap(subject: Subject, { pick, sleep, isOver }: Run): Promise<void> {
  const plain = new Map<string, number>();
  const changes: Change[] = [];
  const watches: (readonly [from: number, read: (count: number) => Promise<Change[]>])[] = [];
  const actual: Promise<unknown>[] = [];
  const expected: unknown[] = [];

  function change(key: string, value: number | undefined): void {
    if (value !== undefined) plain.set(key, value);
    if (value !== undefined || plain.delete(key)) changes.push([key, value]);
  }

  function call(): void {
    const [kind, key, id] = [pick(KINDS), pick(KEYS), actual.length];
    const record = (result: Promise<unknown>, value?: unknown): void => {
      actual.push(result.catch((error: Error) => error.message).then((found) => [id, kind, key, found]));
      expected.push([id, kind, key, value]);
    };
    const write = (result: Promise<unknown>): void => record(result.then(() => undefined));
    if (kind === 'put' || kind === 'delete') {
      write(kind === 'put' ? subject.put(key, id) : subject.delete(key));
      change(key, kind === 'put' ? id : undefined);
    } else if (kind === 'increment' && subject.increment && subject.canIncrement?.(key) !== false) {
      change(key, (plain.get(key) ?? 0) + 1);
      record(subject.increment(key), plain.get(key));
    } else if (kind === 'keys' && subject.keys) record(subject.keys(), [...plain.keys()].sort());
    else if (kind === 'rare' && subject.watch && watches.length < 8) watches.push([changes.length, subject.watch()]);
    else if (kind === 'rare' && subject.clear) {
      write(subject.clear());
      for (const each of [...plain.keys()].sort()) change(each, undefined);
    } else record(subject.get(key), plain.get(key));
  }

  while (!isOver(actual.length)) {
    for (let left = pick([1, 2, 6]); left > 0; left--) call();
    await pick([() => sleep(1), () => sleep(2), () => sleep(40), () => actual.at(-1), () => actual.at(-3)])();
  }
  expect(await Promise.all(actual)).toEqual(expected);
  for (const key of KEYS) expect([key, await subject.get(key)]).toEqual([key, plain.get(key)]);
  for (const [from, read] of watches) expect(await read(changes.length - from)).toEqual(changes.slice(from));
}
