import { expectTypeOf, test } from 'vitest';
import type { Sendable } from './sendable.ts';

type Data = {
  readonly id: number;
  when: Date;
  list: readonly string[];
  tags: Set<string>;
  by: Map<string, number[]>;
  e?: Error;
};

test('Sendable accepts plain data types', () => {
  expectTypeOf<Data>().toExtend<Sendable<Data>>();
  expectTypeOf<Sendable<[number, string]>>().toEqualTypeOf<[number, string]>();
  expectTypeOf<Sendable<unknown>>().toEqualTypeOf<unknown>();
  expectTypeOf<Uint8Array | bigint | null | undefined>().toExtend<Sendable<Uint8Array | bigint | null | undefined>>();
});

test('Sendable maps functions, symbols, promises and weak collections to never', () => {
  expectTypeOf<Sendable<() => void>>().toBeNever();
  expectTypeOf<Sendable<symbol>>().toBeNever();
  expectTypeOf<Sendable<{ a: { f(): void } }>['a']['f']>().toBeNever();
  expectTypeOf<Sendable<{ p: Promise<1> }>['p']>().toBeNever();
  expectTypeOf<Sendable<{ w: WeakMap<object, 1> }>['w']>().toBeNever();
  expectTypeOf<Sendable<SharedArrayBuffer | URL>>().toEqualTypeOf<SharedArrayBuffer | URL>();
});
