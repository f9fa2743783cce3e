import { ticks } from '@troupe/protocol';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { LogIndex } from '../log/entry.ts';
import { appendBegun, createDisk, logTruncated, writeBegun, writeEnded, writeFailed } from './disk.ts';

const at = (index: number) => index as LogIndex;
const NOW = ticks(0);

interface Write {
  readonly first: number;
  readonly before: number | undefined;
  readonly entries: readonly number[];
}

/** A write has an effect only if the entry before it is stored. */
function afterWrite(stored: readonly number[], { first, before, entries }: Write): readonly number[] {
  return first === 0 || stored[first - 1] === before ? [...stored.slice(0, first), ...entries] : stored;
}

/** A model of a log in memory and on the disk, which reports its writes to the tracker. Each entry is a unique number. */
class TrackedLog {
  private readonly disk = createDisk(at(0), at(0), true);
  private readonly writes: Write[] = [];
  private memory: readonly number[] = [];
  private stored: readonly number[] = [];
  private nextEntry = 0;

  append(position: number, count: number): void {
    const first = position % (this.memory.length + 1);
    if (first < this.memory.length) logTruncated(this.disk, at(first + 1));
    const entries = Array.from({ length: count }, () => this.nextEntry++);
    this.memory = [...this.memory.slice(0, first), ...entries];
    this.writes.push({ first, before: this.memory[first - 1], entries });
    appendBegun(this.disk, at(first + 1), at(this.memory.length), NOW, 8);
  }

  completeWrite(fails: boolean, survives: boolean): void {
    const write = this.writes.shift();
    if (write === undefined) return;
    if (!fails || survives) this.stored = afterWrite(this.stored, write);
    if (fails) writeFailed(this.disk, 'append', 'EIO');
    else writeEnded(this.disk, 'append');
  }

  /** The durable entries must be present whichever prefix of the pending writes survives a crash. */
  check(): void {
    const { disk, writes, memory, stored } = this;
    expect(disk.appendingBytes).toBe(8 * writes.length);
    for (let count = 0; count <= writes.length; count++) {
      const kept = writes.slice(0, count).reduce(afterWrite, stored).slice(0, disk.durableIndex);
      const rewritten = kept.findIndex((entry, index) => entry !== memory[index]);
      expect([kept.length, rewritten]).toEqual([disk.durableIndex, -1]);
    }
  }
}

describe('durability tracking', () => {
  it('never reports an entry as durable that a crash could lose', async () => {
    const act = fc.oneof(
      fc.record({ do: fc.constant('append' as const), at: fc.nat(8), count: fc.integer({ min: 1, max: 3 }) }),
      fc.record({ do: fc.constant('end' as const), fails: fc.boolean(), survives: fc.boolean() }),
    );
    await fc.assert(
      fc.property(fc.array(act, { maxLength: 40 }), (acts) => {
        const log = new TrackedLog();
        for (const one of acts) {
          if (one.do === 'append') log.append(one.at, one.count);
          else log.completeWrite(one.fails, one.survives);
          log.check();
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
