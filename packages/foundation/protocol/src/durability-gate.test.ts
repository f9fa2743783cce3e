import { describe, expect, it } from 'vitest';
import { createGate, FAILED_PERSISTS_MAX, passGate, persistEnded, persistStarted } from './durability-gate.ts';
import { isTroupeError } from './error.ts';
import { Random } from './testing/random.ts';

/** A gate whose operations are compared with an oracle, which numbers every persist and records what each item awaits. */
class CheckedGate {
  readonly gate = createGate<number>();
  waiting: { item: number; persist: number }[] = [];
  private readonly labels: string[] = [];
  private readonly failed = new Set<string>();
  private completed = 0;

  get isPersisting(): boolean {
    return this.completed < this.labels.length;
  }

  start(label: string): void {
    this.labels.push(label);
    this.failed.delete(label);
    persistStarted(this.gate, label);
  }

  pass(label: string, item: number): void {
    const persist = this.labels.lastIndexOf(label);
    const waits = persist >= this.completed;
    expect(passGate(this.gate, label, item)).toBe(waits ? 'held' : this.failed.has(label) ? 'dropped' : 'free');
    if (waits) this.waiting.push({ item, persist });
  }

  completeOldest(isDurable: boolean): void {
    const oldest = this.labels[this.completed++] ?? '';
    const isRepeated = this.labels.lastIndexOf(oldest) >= this.completed;
    // Items wait for the latest persist with their label, so a repeated label keeps all of them waiting.
    const due = isRepeated ? [] : this.waiting.filter(({ persist }) => this.labels[persist] === oldest);
    this.waiting = this.waiting.filter((entry) => !due.includes(entry));
    if (!isDurable && !isRepeated) this.failed.add(oldest);
    expect(persistEnded(this.gate, oldest, isDurable)).toEqual(due.map(({ item }) => item));
  }
}

function runHistory(random: Random): CheckedGate {
  const checked = new CheckedGate();
  for (let item = 0; item < 60; item++) {
    const label = `p${random.below(3)}`;
    const action = random.below(3);
    if (action === 0) checked.start(label);
    else if (action === 1) checked.pass(label, item);
    else if (checked.isPersisting) checked.completeOldest(random.below(3) > 0);
  }
  return checked;
}

describe('the durability gate', () => {
  it('releases exactly what a naive oracle would, over random histories', () => {
    for (let seed = 0; seed < 300; seed++) {
      const { gate, waiting } = runHistory(new Random(seed));
      expect(gate.waiting).toBe(waiting.length);
      expect([...gate.held.values()].flat()).toHaveLength(waiting.length);
    }
  });

  it('throws when too many failed persists are never retried', () => {
    const gate = createGate<number>();
    const fail = (label: number) => {
      persistStarted(gate, label);
      persistEnded(gate, label, false);
    };
    for (let label = 0; label < FAILED_PERSISTS_MAX; label++) fail(label);
    fail(0);
    expect(() => fail(-1)).toThrow(expect.toSatisfy((error) => isTroupeError(error, 'TROUPE_INVARIANT')));
  });

  it('throws when persists complete out of order', () => {
    const gate = createGate<number>();
    persistStarted(gate, 'a');
    persistStarted(gate, 'b');
    expect(() => persistEnded(gate, 'b', true)).toThrow(
      expect.toSatisfy((error) => isTroupeError(error, 'TROUPE_INVARIANT')),
    );
  });
});
