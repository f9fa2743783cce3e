/**
 * The shared main program of the textbook examples. It simulates the correct algorithm, then finds, shrinks and shows
 * each injected bug.
 */
import assert from 'node:assert/strict';
import { drawForTerminal, SANDBOX_DEFAULTS, simulate } from 'troupe/sim';
import './outlive-reader.ts';

const SEEDS = 2_000;
/** Each injected bug must be found within this many seeds. */
export const SEEDS_FOR_A_BUG = 200;

/** @param loader The URL of a module whose `load` function takes an optional bug id. */
export function simulated(loader: string, seeds: number, bug?: string) {
  return simulate({ ...SANDBOX_DEFAULTS, loader, argument: bug, strategy: 'mixed', from: 0, seeds });
}

export async function showTextbook(
  name: string,
  loader: string,
  bugs: readonly { readonly id: string; readonly what: string }[],
): Promise<void> {
  const { tally, found } = await simulated(loader, SEEDS);
  console.log(
    `correct version: ${tally.seeds} seeds, ${tally.events} events, ${found === undefined ? 'no violation' : 'VIOLATED'}`,
  );
  assert.equal(found, undefined);
  for (const [condition, seeds] of Object.entries(tally.sometimes)) {
    console.log(`  ${condition}: in ${seeds} seeds`);
    assert.ok(seeds > 0, condition);
  }
  for (const { id, what } of bugs) {
    const report = await simulated(loader, SEEDS_FOR_A_BUG, id);
    assert.ok(report.shrunk !== undefined, `${id} was not found`);
    const { trace, violation } = report.shrunk;
    console.log(`\n${id}: ${what}: found with seed ${report.found?.seed}`);
    console.log(drawForTerminal({ title: `${name}, ${id}, shrunk`, events: trace, verdict: violation }));
  }
}
