import * as util from 'node:util';
import { expect, it } from 'vitest';
import { Decoder, Encoder, type ReferenceHook, valueInspector } from '../index.ts';
import { listErrorClasses } from './listed-errors.ts';

const NO_REFS: ReferenceHook = { is: () => false, encode: () => undefined, decode: () => ({}) };

function encode(value: unknown, isForMessages: boolean): Buffer {
  return Buffer.from(
    new Encoder({ inspector: valueInspector(util), references: { ...NO_REFS, isForMessages } }).encode(value),
  );
}

const decode = (bytes: Buffer): unknown => new Decoder({ references: NO_REFS }).decode(bytes, 0, bytes.length);

/** Edits the names in a message, as if its sender had other modules. */
const renamed = (bytes: Buffer, from: string, to: string): Buffer =>
  Buffer.from(bytes.toString('latin1').replaceAll(from, to), 'latin1');

it('listing a class does not change the stored form of its errors', () => {
  class Missing extends Error {}
  const error = new Missing('missing');
  const before = encode(error, false);
  listErrorClasses('test:stored', 'Stored', [Missing]);
  expect(encode(error, false)).toEqual(before);
  expect(decode(encode(error, true))).toBeInstanceOf(Missing);
});

it('a listed class is found without its URL, unless two modules have a definition of that name', () => {
  const [One, Other] = [class Missing extends Error {}, class Missing extends Error {}];
  listErrorClasses('test:one', 'Twin', [One]);
  const fromElsewhere = renamed(encode(new One(), true), 'test:one', 'test:far');
  expect(decode(fromElsewhere)).toBeInstanceOf(One);
  listErrorClasses('test:other', 'Twin', [Other]);
  expect([One, Other].filter((type) => decode(fromElsewhere) instanceof type)).toEqual([]);
  expect(decode(encode(new One(), true))).toBeInstanceOf(One);
  expect(decode(encode(new Other(), true))).toBeInstanceOf(Other);
});

it('a thread that lacks the definition passes the class on', () => {
  class Missing extends Error {}
  listErrorClasses('test:relayed', 'Relayed', [Missing]);
  const relayed = decode(renamed(encode(new Missing(), true), 'Relayed', 'Unknown'));
  expect(relayed).not.toBeInstanceOf(Missing);
  expect(decode(renamed(encode(relayed, true), 'Unknown', 'Relayed'))).toBeInstanceOf(Missing);
});
