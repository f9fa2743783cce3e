import { nodeId } from '@troupe/protocol';
import { describe, expect, it } from 'vitest';
import type { LogIndex, LogSnapshot } from '../log/entry.ts';
import {
  becomeReplicate,
  becomeSnapshot,
  createProgress,
  entriesSent,
  matched,
  maySend,
  mismatched,
  type Progress,
} from './progress.ts';

const at = (index: number) => index as LogIndex;
const window = { messagesMax: 2, bytesMax: 100 };

function replicating(match: number): Progress {
  const progress = createProgress(nodeId('n2'), at(match + 1), 'appended');
  matched(progress, at(match));
  becomeReplicate(progress, at(match));
  return progress;
}

describe('progress', () => {
  it('sends one probe at a time', () => {
    const progress = createProgress(nodeId('n2'), at(5), 'appended');
    expect(maySend(progress, window)).toBe(true);
    entriesSent(progress, at(6), 10);
    expect([maySend(progress, window), progress.nextIndex]).toEqual([false, 5]);
    expect(mismatched(progress, at(4), at(2))).toBe(true);
    expect([maySend(progress, window), progress.nextIndex]).toEqual([true, 3]);
  });

  it('limits its window by count and by bytes, and lets a later reply stand in for a lost one', () => {
    const progress = replicating(4);
    entriesSent(progress, at(5), 10);
    entriesSent(progress, at(6), 10);
    expect([maySend(progress, window), progress.nextIndex]).toEqual([false, 7]);
    expect(matched(progress, at(6))).toBe(true);
    expect([progress.inFlight, progress.inFlightBytes]).toEqual([[], 0]);
    entriesSent(progress, at(7), 100);
    expect(maySend(progress, window)).toBe(false);
    expect(matched(progress, at(6))).toBe(false);
    expect(progress.inFlight).toHaveLength(1);
  });

  it('backs up after a current rejection, never below the match index, and ignores a stale one', () => {
    const progress = replicating(4);
    entriesSent(progress, at(9), 10);
    expect(mismatched(progress, at(4), at(1))).toBe(false);
    expect(mismatched(progress, at(10), at(1))).toBe(false);
    expect(mismatched(progress, at(7), at(1))).toBe(true);
    expect([progress.state, progress.nextIndex, progress.inFlight]).toEqual(['probe', 5, []]);
    // A duplicate of the rejection is stale, because the current probe is for another index.
    expect(mismatched(progress, at(7), at(1))).toBe(false);
  });

  it('always backs up by at least one entry', () => {
    const progress = createProgress(nodeId('n2'), at(9), 'appended');
    for (let next = 8; next >= 1; next--) {
      expect(mismatched(progress, at(next), at(99))).toBe(true);
      expect(progress.nextIndex).toBe(next);
    }
  });

  it('ignores rejections while a log snapshot is sent', () => {
    const progress = createProgress(nodeId('n2'), at(3), 'appended');
    becomeSnapshot(progress, { lastIncludedIndex: at(7) } as LogSnapshot);
    expect([maySend(progress, window), progress.nextIndex]).toEqual([false, 8]);
    expect(mismatched(progress, at(7), at(1))).toBe(false);
  });
});
