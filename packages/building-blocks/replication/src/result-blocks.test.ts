import type { SessionResult } from '@troupe/state-machine';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { type Block, BlockReader } from './block.ts';
import { resultReceiver, resultSender } from './result-blocks.ts';

const done = (result: unknown): SessionResult<unknown> => ({ kind: 'done', result });
const number = fc.oneof(fc.double(), fc.maxSafeInteger()).map(done);
const other = fc.oneof(
  fc.oneof(fc.string(), fc.constantFrom(undefined, null, 1n, [1])).map(done),
  fc.constant<SessionResult<unknown>>({ kind: 'session-refused', reason: 'answered-before' }),
);

describe('the results of blocks', () => {
  it('round-trip in order, whether or not all are numbers', async () => {
    const block = fc.oneof(fc.array(number), fc.array(other), fc.array(fc.oneof(number, number, number, other)));
    await fc.assert(
      fc.property(fc.array(block), (blocks) => {
        const received = resultReceiver()(blocks.map(resultSender()));
        expect(Array.from(received, (each) => (typeof each === 'number' ? done(each) : each))).toEqual(blocks.flat());
      }),
    );
  });
});

it('separates the results that share a stored value, in a block and without one', () => {
  const found = { key: 'a', value: [1], revision: 1, lease: null };
  const shared = [0, 1].map(() => ({ kind: 'done', result: { kind: 'compared', revision: null, found } }) as const);
  const decoded: (typeof shared)[number]['result'][] = [];
  const take = (_: number, value: unknown) => void decoded.push(value as never);
  new BlockReader().each(resultSender()(shared) as Block, () => take);
  const received = (resultReceiver()([shared]) as typeof shared).map(({ result }) => result);
  for (const results of [decoded, received]) {
    expect(results).toEqual(shared.map(({ result }) => result));
    expect(results[0]?.found.value).not.toBe(results[1]?.found.value);
  }
});
