import { expect, test } from 'vitest';
import type { Subject } from '../subjects/subject.ts';
import { figuresPage } from './figures-page.ts';
import { publishedRun } from './published-run.ts';
import type { Document, Result } from './result.ts';

const MACHINE: Document['machine'] = {
  cpu: 'A processor',
  cores: 2,
  memory: 8 * 2 ** 30,
  os: 'Linux',
  node: 'v24.0.0',
  erl: null,
  date: '2026-01-02T03:04:05.000Z',
  commit: null,
  quick: true,
};

const SUBJECTS: readonly Subject[] = [
  { name: 'limit:array-queue', kind: 'limit', note: 'a prototype', suites: {} },
  { name: 'nact', kind: 'peer', note: 'a peer', suites: {} },
  { name: 'troupe', kind: 'troupe', note: 'with all defaults', suites: {} },
];

function result(workload: string, subject: string, median: number): Result {
  return { suite: 'local', workload, subject, unit: 'messages/s', min: median, median, max: median, samples: 3 };
}

test('shows Troupe, its peers and the limits side by side', () => {
  const runs = [
    { machine: MACHINE, results: [result('counting', 'nact', 2e6), result('counting', 'troupe', 8e6)] },
    { machine: MACHINE, results: [result('ping-pong', 'troupe', 9e6), result('ping-pong', 'limit:array-queue', 2e7)] },
  ];
  const page = figuresPage(runs, SUBJECTS);
  expect(page).toContain('A processor, 2 cores, 8 GiB');
  expect(page).toContain('the median of 3 samples');
  expect(page).toContain('`npm run bench -- local --quick`');
  expect(page.split('\n').filter((line) => line.startsWith('|'))).toEqual([
    '|  | troupe | nact | limit:array-queue |',
    '| --- | ---: | ---: | ---: |',
    '| `ping-pong`, messages/s | 9.00M |  | 20.0M |',
    '| `counting`, messages/s | 8.00M | 2.00M |  |',
  ]);
});

test('takes a row and its ratio from the last run that has the row', () => {
  const runs = [
    { machine: MACHINE, results: ['troupe', 'erlang', 'nact'].map((subject) => result('counting', subject, 1e6)) },
    { machine: MACHINE, results: [result('counting', 'erlang', 2e6), result('counting', 'troupe', 8e6)] },
  ];
  const page = figuresPage(runs, [...SUBJECTS, { name: 'erlang', kind: 'peer', note: 'a peer', suites: {} }]);
  expect(page).toContain('| `counting`, messages/s | 8.00M | 2.00M |\n');
  expect(page).toContain('| Erlang | **4×** `counting` | the only workload |');
});

test('a page that is read back keeps its figures, and a later run replaces only its own rows', () => {
  const varied = { ...result('counting', 'troupe', 12_300), min: 0.25, max: 4.5e9 };
  const earlier = {
    machine: MACHINE,
    results: [varied, result('counting', 'nact', 812), result('ping-pong', 'nact', 2e6)],
  };
  const later = {
    machine: { ...MACHINE, date: '2026-02-03T00:00:00.000Z' },
    results: [result('ping-pong', 'troupe', 9e6)],
  };
  const page = figuresPage([earlier], SUBJECTS);
  expect(figuresPage([publishedRun(page)], SUBJECTS)).toBe(page);
  const updated = figuresPage([publishedRun(page), later], SUBJECTS);
  expect(updated).toBe(figuresPage([earlier, later], SUBJECTS));
  expect(updated).toContain('Measured from 2026-01-02 to 2026-02-03: A processor');
  expect(publishedRun(updated).results).toHaveLength(3);
  expect(() => publishedRun('# Figures')).toThrow('does not state');
});

test('marks a ratio that is printed as 1', () => {
  const results = [result('ping-pong', 'troupe', 102), result('ping-pong', 'erlang', 100)];
  expect(figuresPage([{ machine: MACHINE, results }], SUBJECTS)).toContain('**≈1×**');
});

test('rejects a mix of quick and full runs, or of two machines', () => {
  const results = [result('counting', 'troupe', 8e6)];
  for (const other of [{ quick: false }, { cpu: 'Another' }]) {
    const runs = [
      { machine: MACHINE, results },
      { machine: { ...MACHINE, ...other }, results },
    ];
    expect(() => figuresPage(runs, SUBJECTS)).toThrow('Cannot combine runs');
  }
});

test('rejects an empty list of runs', () => {
  expect(() => figuresPage([], SUBJECTS)).toThrow('no results');
});
