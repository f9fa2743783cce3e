import { expect, it } from 'vitest';
import { type LogRecord, Warnings } from './warnings.ts';

function textsOf(...records: LogRecord[]): string[] {
  const warnings = new Warnings();
  for (const record of records) warnings.add(record);
  return warnings.take();
}

const slow = { msg: 'it blocked its node', actor: 'n1/cart', handler: 'add', milliseconds: 120, messages: 1 };

it('lists a warning once for each actor and handler', () => {
  expect(textsOf(slow, { ...slow, milliseconds: 300 }, { ...slow, handler: 'pay' }, { msg: 'low' })).toEqual([
    'it blocked its node for 120 ms: actor n1/cart, handler add',
    'it blocked its node for 120 ms: actor n1/cart, handler pay',
    'low',
  ]);
});

it('does not blame the last message of a batch', () => {
  expect(textsOf({ ...slow, messages: 8 })).toEqual([
    expect.stringMatching(/one of 8 messages.*handler add.*--explain/),
  ]);
});
