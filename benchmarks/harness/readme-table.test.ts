import { expect, test } from 'vitest';
import { loadSubjects } from '../subjects/registry.ts';
import { parseOptions } from './options.ts';
import { plan } from './plan.ts';
import { readmeTable } from './readme-table.ts';

test('shows the rate and the ratio of each row, from the measurements of --headline', async () => {
  const { subjects } = await loadSubjects();
  const results = plan(parseOptions(['--headline']), subjects).flatMap(({ suite, workload, subject }) =>
    workload.results.map(({ name, unit }) => {
      const median = subject.kind !== 'troupe' ? 180 : subject.name === 'troupe:async' ? 45 : 90;
      return { suite, workload: name, subject: subject.name, unit, min: median, median, max: median, samples: 3 };
    }),
  );
  const table = readmeTable(results);
  expect(table).toContain('| Small tasks | 90.0 | **0.5×** piscina |');
  expect(table).toMatch(
    /\| Small one-way messages.*\n\| Asks between threads with real JSON.* \*\*0.5×\*\* MessagePort/,
  );
  expect(table).toContain('| Time to the first reply | 90.0 ms | **2×** piscina |');
  expect(table).toContain('| Actors on one thread | 45.0 to 90.0 | **0.25× to 0.5×** Erlang |');
  expect(table.match(/^\| Raft.* hashicorp\/raft, .* with added batching \|$/gm)).toHaveLength(3);
  expect(table).toContain('**90%** of the rate without');
  expect(table).toMatch(/Redis † \|.*\n† The peer is a server/s);
});

test('names a measurement that is missing', () => {
  expect(() => readmeTable([])).toThrow('The runs lack threads counting-small for the subject troupe.');
});
