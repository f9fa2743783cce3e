import { describe, expect, it } from 'vitest';
import { checkedLimits } from './resource-limits.ts';

describe('the resource limits of a node', () => {
  it('are accepted if a thread can start with them', () => {
    expect(checkedLimits('n1', undefined)).toEqual({});
    const limits = { maxOldGenerationSizeMb: 16, maxYoungGenerationSizeMb: 8, stackSizeMb: 1 };
    expect(checkedLimits('n1', limits)).toEqual(limits);
    expect(checkedLimits('n1', { stackSizeMb: 1 })).toEqual({ stackSizeMb: 1 });
  });

  it('limit the young generation along with the old one, so that a thread can shut down at its limit', () => {
    const semiSpaces = 3;
    const roomMb = 16;
    for (const young of [{}, { maxYoungGenerationSizeMb: undefined }]) {
      const { maxYoungGenerationSizeMb } = checkedLimits('n1', { maxOldGenerationSizeMb: 64, ...young });
      expect(maxYoungGenerationSizeMb).toBeLessThanOrEqual(semiSpaces * roomMb);
    }
  });

  it('are rejected if they are invalid or would abort the process', () => {
    const wrong: readonly unknown[] = [
      5,
      null,
      [],
      'x',
      { maxOldGenerationSizeMb: 1 },
      { maxOldGenerationSizeMb: 15 },
      { maxOldGenerationSizeMb: -3 },
      { maxOldGenerationSizeMb: 'x' },
      { maxOldGenerationSizeMb: Number.NaN },
      { maxOldGenerationSizeMb: Number.POSITIVE_INFINITY },
      { maxYoungGenerationSizeMb: 0 },
      { codeRangeSizeMb: '64' },
      { stackSizeMb: 0.5 },
      { stackSizeMb: 1e14 },
      { maxOld: 64 },
      { toString: 64 },
    ];
    for (const limits of wrong)
      expect(() => checkedLimits('the resourceLimits of node n1', limits), JSON.stringify(limits)).toThrow(
        expect.objectContaining({
          code: 'TROUPE_OPTION_INVALID',
          message: expect.stringMatching(/^Expected the resourceLimits of node n1 to be .*, got .*\.$/) as string,
        }),
      );
  });
});
