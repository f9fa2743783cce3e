import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { MemoryRanges } from './memory-ranges.ts';

it('detects overlapping ranges in any order, and can forget the latest ones', async () => {
  const part = fc.tuple(fc.nat(40), fc.nat(5));
  await fc.assert(
    fc.property(fc.array(fc.oneof(part, fc.constant('forget' as const)), { maxLength: 40 }), (acts) => {
      const buffer = new ArrayBuffer(64);
      const ranges = new MemoryRanges();
      const taken: boolean[][] = [];
      for (const act of acts) {
        if (act === 'forget') {
          if (taken.length === 0) continue;
          taken.pop();
          ranges.forget(taken.length);
          continue;
        }
        const [start, length] = act;
        const bytes = Array.from({ length: 64 }, (_, at) => at >= start && at < start + length);
        const isShared = taken.some((other) => other.some((is, at) => is && bytes[at]));
        const note = (): void => ranges.note(buffer, start, start + length);
        if (isShared) expect(note).toThrow();
        else note();
        if (!isShared && length > 0) taken.push(bytes);
        expect(ranges.count).toBe(taken.length);
      }
    }),
  );
});
