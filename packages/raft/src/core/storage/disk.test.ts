import { ticks } from '@troupe/protocol';
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { LogIndex } from '../log/entry.ts';
import { appendBegun, createDisk, logTruncated, writeBegun, writeEnded, writeFailed } from './disk.ts';

const at = (index: number) => index as LogIndex;
const NOW = ticks(0);

describe('durability tracking', () => {
  it('never reports an entry as durable that a crash could lose', () => {
    const act = fc.oneof(
      fc.record({ do: fc.constant('append' as const), at: fc.nat(8), count: fc.integer({ min: 1, max: 3 }) }),
      fc.record({ do: fc.constant('end' as const), fails: fc.boolean(), survives: fc.boolean() }),
    );
    fc.assert(
      fc.property(fc.array(act, { maxLength: 40 }), (acts) => {
        const disk = createDisk(at(0), at(0), true);
        // Each entry has a unique number, which identifies it in memory and on the disk.
        let memory: number[] = [];
        let stored: number[] = [];
        const writes: { first: number; before: number | undefined; names: number[] }[] = [];
        let name = 0;
        for (const one of acts) {
          if (one.do === 'append') {
            const first = one.at % (memory.length + 1);
            if (first < memory.length) logTruncated(disk, at(first + 1));
            const names = Array.from({ length: one.count }, () => name++);
            memory = [...memory.slice(0, first), ...names];
            writes.push({ first, before: memory[first - 1], names });
            appendBegun(disk, at(first + 1), at(memory.length), NOW, 8);
          } else {
            const write = writes.shift();
            if (write === undefined) continue;
            const fits = write.first === 0 || stored[write.first - 1] === write.before;
            if ((!one.fails || one.survives) && fits) stored = [...stored.slice(0, write.first), ...write.names];
            if (one.fails) writeFailed(disk, 'append', 'EIO');
            else writeEnded(disk, 'append');
          }
          expect(disk.appendingBytes).toBe(8 * writes.length);
          // The durable entries must be present whichever prefix of the pending writes survives a crash.
          let survivors = stored;
          for (const write of [undefined, ...writes]) {
            if (write !== undefined && (write.first === 0 || survivors[write.first - 1] === write.before)) {
              survivors = [...survivors.slice(0, write.first), ...write.names];
            }
            const kept = Math.min(disk.durableIndex, survivors.length);
            const rewritten = survivors.slice(0, kept).findIndex((stand, place) => stand !== memory[place]);
            expect([kept, rewritten]).toEqual([disk.durableIndex, -1]);
          }
        }
      }),
    );
  });

  it('ignores the completed write of an entry that was replaced and restored (raft-12)', () => {
    const disk = createDisk(at(4), at(0), true);
    appendBegun(disk, at(5), at(5), NOW, 8);
    logTruncated(disk, at(5));
    appendBegun(disk, at(5), at(5), NOW, 8);
    logTruncated(disk, at(5));
    appendBegun(disk, at(5), at(5), NOW, 8);
    writeEnded(disk, 'append');
    expect(disk.durableIndex).toBe(4);
    writeEnded(disk, 'append');
    expect(disk.durableIndex).toBe(4);
    writeEnded(disk, 'append');
    expect(disk.durableIndex).toBe(5);
  });

  it('reports the term and vote as durable once their latest record is', () => {
    const disk = createDisk(at(0), at(0), true);
    writeBegun(disk, 'hard-state', at(0), NOW);
    writeBegun(disk, 'hard-state', at(0), NOW);
    writeFailed(disk, 'hard-state', 'EIO');
    expect(disk.isHardStateDurable).toBe(false);
    writeEnded(disk, 'hard-state');
    expect([disk.isHardStateDurable, disk.failure]).toEqual([true, 'EIO']);
  });

  it('counts an append that follows a shorter log snapshot', () => {
    const disk = createDisk(at(3), at(0), true);
    appendBegun(disk, at(4), at(6), NOW, 8);
    writeBegun(disk, 'log-snapshot', at(5), NOW);
    appendBegun(disk, at(7), at(7), NOW, 8);
    for (const kind of ['append', 'log-snapshot', 'append'] as const) writeEnded(disk, kind);
    expect(disk.durableIndex).toBe(7);
  });

  it('counts a log snapshot for all the entries it covers, and rejects completions out of order', () => {
    const disk = createDisk(at(3), at(0), true);
    appendBegun(disk, at(4), at(6), NOW, 8);
    writeBegun(disk, 'log-snapshot', at(9), NOW);
    writeFailed(disk, 'append', 'EIO');
    expect(() => writeEnded(disk, 'append')).toThrow('in the order');
    const other = createDisk(at(3), at(0), true);
    writeBegun(other, 'log-snapshot', at(9), NOW);
    writeEnded(other, 'log-snapshot');
    expect([other.durableIndex, other.snapshotIndex]).toEqual([9, 9]);
  });
});
