import { runSeeds, simTest } from 'troupe/vitest';
import { expect, it } from 'vitest';
import { repetitions } from '../../repetitions.ts';

const TICKETS = new URL('./tickets.fixture.ts', import.meta.url);

simTest('a counter that waits for its write issues no ticket twice', { seeds: repetitions(10), workers: 1 }, TICKETS);

it('a planted bug is found, shrunk to a few calls, and drawn without internal traffic', {
  timeout: 120_000,
}, async () => {
  const report = await runSeeds({ from: 6, seeds: 50, workers: 1, bug: 'early-answer' }, TICKETS).then(
    () => 'no violation',
    (error: Error) => error.message,
  );
  expect(report).toMatch(/Seed \d+ breaks 'tickets are unique'/);
  const diagram = report.slice(report.indexOf('Shrunk to'));
  expect(diagram.match(/⇐ exit: /g)?.length).toBeLessThanOrEqual(2);
  expect(diagram.match(/→ clients: /g)?.length).toBeLessThanOrEqual(4);
  expect(diagram).toContain("handling 'work'");
  expect(diagram).not.toMatch(/omitted|stopped early|Store.* handling/);
});
