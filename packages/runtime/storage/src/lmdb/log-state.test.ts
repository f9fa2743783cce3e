import { Random } from '@troupe/protocol/testing';
import { repetitions } from '@troupe/test/repetitions';
import { describe, expect, it } from 'vitest';
import { BLOCKS_REMOVED_MAX, LogState, type TakenLog } from './log-state.ts';
import { blockCount, firstKey, parseKey, readFirst, unseal } from './record.ts';

/** A fake disk that either applies or discards the operations of a flush. */
class Records {
  readonly byKey = new Map<string, Buffer>();
  private pending: (() => void)[] = [];

  readonly out = {
    put: (key: Buffer, record: Buffer) => void this.pending.push(() => this.byKey.set(key.toString('hex'), record)),
    remove: (key: Buffer) => void this.pending.push(() => this.byKey.delete(key.toString('hex'))),
  };

  readonly read = (key: Buffer): Buffer => {
    const content = unseal(key, this.byKey.get(key.toString('hex')) as Buffer);
    if (content === undefined) throw new Error(`Expected a record under ${key.toString('hex')}, got none`);
    return content;
  };

  end(isDurable: boolean): void {
    if (isDurable) for (const change of this.pending) change();
    this.pending = [];
  }

  /** Returns the log as it would be loaded after reopening. */
  opened(): LogState {
    const blocks: number[] = [];
    let end = 0;
    for (const hex of [...this.byKey.keys()].sort()) {
      const key = parseKey(Buffer.from(hex, 'hex'));
      if (key?.kind !== 'block') continue;
      blocks.push(key.index);
      end = key.index + blockCount(this.read(Buffer.from(hex, 'hex')));
    }
    const first = this.byKey.has(firstKey(0).toString('hex')) ? readFirst(this.read(firstKey(0))) : 1;
    return new LogState(0, this.read, first, blocks, Math.max(end, first) - 1);
  }
}

const textOf = (log: LogState) =>
  log.entries(log.firstIndex, log.lastIndex + 1, Number.POSITIVE_INFINITY).map((entry) => String(entry));
/** An entry large enough that its block is not merged with the next. */
const large = (index: number) => Buffer.alloc(2_000, `${index}.`);
const bytes = (...texts: string[]) => texts.map((text) => Buffer.from(text));

describe('the log of a store', () => {
  it('keeps collected entries in memory until they are durable', () => {
    const disk = new Records();
    const log = new LogState(0, disk.read);
    log.append(1, bytes('a', 'b'));
    const taken = log.collect(disk.out);
    log.append(2, bytes('B', 'c'));
    expect(textOf(log)).toEqual(['a', 'B', 'c']);
    disk.end(true);
    log.settle(taken);
    expect(textOf(log)).toEqual(['a', 'B', 'c']);
    expect(textOf(disk.opened())).toEqual(['a', 'b']);
    flush(log, disk, true);
    expect(textOf(disk.opened())).toEqual(['a', 'B', 'c']);
  });

  it('collects the same changes again after a failed commit', () => {
    const disk = new Records();
    const log = new LogState(0, disk.read);
    log.append(1, bytes('a', 'b', 'c'));
    flush(log, disk, true);
    log.append(2, bytes('x'));
    log.compact(2);
    flush(log, disk, false);
    expect(textOf(log)).toEqual(['x']);
    expect(textOf(disk.opened())).toEqual(['a', 'b', 'c']);
    flush(log, disk, true);
    expect([disk.opened().firstIndex, textOf(disk.opened())]).toEqual([2, ['x']]);
  });

  it('merges a small last block with the following entries', () => {
    const disk = new Records();
    const log = new LogState(0, disk.read);
    for (let index = 1; index <= 1_000; index++) {
      log.append(index, bytes(`${index}`.padStart(64)));
      flush(log, disk, true);
    }
    expect(disk.byKey.size).toBeLessThan(70);
    expect(textOf(disk.opened()).map(Number)).toEqual(Array.from({ length: 1_000 }, (_, at) => at + 1));
    // Truncate inside the block without appending.
    log.append(1_000, []);
    flush(log, disk, true);
    expect(disk.opened().lastIndex).toBe(999);
  });

  it('removes a limited number of old blocks per flush', () => {
    const disk = new Records();
    const log = new LogState(0, disk.read);
    const blocks = BLOCKS_REMOVED_MAX + 10;
    for (let index = 1; index <= blocks; index++) {
      log.append(index, [large(index)]);
      flush(log, disk, true);
    }
    log.compact(blocks);
    const { removedFront } = flush(log, disk, true);
    expect(removedFront).toBe(BLOCKS_REMOVED_MAX);
    expect(textOf(disk.opened())).toEqual([String(large(blocks))]);
    log.append(blocks + 1, bytes('x'));
    expect(flush(log, disk, true).removedFront).toBe(9);
    expect(textOf(disk.opened())).toEqual([String(large(blocks)), 'x']);
    expect([...disk.byKey.keys()].length).toBe(3);
  });

  it('stores the log as it was when the last flush began, in random histories', () => {
    for (let seed = 1; seed <= repetitions(300); seed++) {
      const history = new RandomHistory(seed);
      for (let step = 0; step < 60; step++) {
        history.step();
        history.check(`seed ${seed}, step ${step}`);
      }
    }
  });
});

interface Contents {
  readonly first: number;
  readonly entries: readonly string[];
}

const contentsOf = (log: LogState): Contents => ({ first: log.firstIndex, entries: textOf(log) });

/** Applies random operations to a log, and to a model of its current and its durable contents. */
class RandomHistory {
  private readonly random: Random;
  private readonly disk = new Records();
  private log = new LogState(0, this.disk.read);
  private current: Contents = { first: 1, entries: [] };
  private durable = this.current;
  private flushing: { taken: TakenLog; contents: Contents } | undefined;

  constructor(seed: number) {
    this.random = new Random(seed);
  }

  step(): void {
    const action = this.random.below(10);
    const size = this.random.below(8) === 0 ? 2_500 : 300;
    if (action < 5) this.append(size);
    else if (action < 6) this.compact();
    else if (action < 8) this.startFlush();
    else if (action < 9) this.completeFlush();
    else this.reopen();
  }

  check(label: string): void {
    expect(contentsOf(this.log), label).toEqual(this.current);
    expect(contentsOf(this.disk.opened()), `${label}, disk`).toEqual(this.durable);
  }

  private append(size: number): void {
    const { random } = this;
    const { first, entries } = this.current;
    const kept = random.below(3) === 0 ? random.below(entries.length + 1) : entries.length;
    const added = Array.from({ length: random.below(4) }, () =>
      `${random.below(1_000)}`.padEnd(random.below(size), '.'),
    );
    this.log.append(first + kept, bytes(...added));
    this.current = { first, entries: [...entries.slice(0, kept), ...added] };
  }

  private compact(): void {
    const { first, entries } = this.current;
    const removed = this.random.below(entries.length + 3);
    this.log.compact(first + removed);
    this.current = { first: first + removed, entries: entries.slice(removed) };
  }

  private startFlush(): void {
    this.completeFlush();
    this.flushing = { taken: this.log.collect(this.disk.out), contents: this.current };
  }

  private completeFlush(isDurable = this.random.below(4) > 0): void {
    if (this.flushing === undefined) return;
    this.disk.end(isDurable);
    if (isDurable) {
      this.log.settle(this.flushing.taken);
      this.durable = this.flushing.contents;
    } else this.log.giveBack(this.flushing.taken);
    this.flushing = undefined;
  }

  private reopen(): void {
    this.completeFlush(true);
    this.log = this.disk.opened();
    this.current = this.durable;
  }
}

function flush(log: LogState, disk: Records, isDurable: boolean): TakenLog {
  const taken = log.collect(disk.out);
  disk.end(isDurable);
  if (isDurable) log.settle(taken);
  else log.giveBack(taken);
  return taken;
}
