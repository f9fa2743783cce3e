/**
 * `node benchmarks/figures.ts FILE …` writes docs/figures.md, its chart and the README's table from the files of
 * `npm run bench -- --json FILE`. With `--update`, the rows that the files lack keep their published figures.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { figuresPage, latestRows } from './harness/figures-page.ts';
import { parseOptions } from './harness/options.ts';
import { plan } from './harness/plan.ts';
import { publishedRun } from './harness/published-run.ts';
import { ratioChart } from './harness/ratio-chart.ts';
import { CHART_PATH, compare } from './harness/ratios.ts';
import { readmeTable } from './harness/readme-table.ts';
import type { Document } from './harness/result.ts';
import { loadSubjects } from './subjects/registry.ts';

const ROOT = join(import.meta.dirname, '..');
const PAGE = join(ROOT, 'docs/figures.md');

const { values, positionals } = parseArgs({ allowPositionals: true, options: { update: { type: 'boolean' } } });
const runs = positionals.map((file) => JSON.parse(readFileSync(file, 'utf8')) as Document);
if (runs.length === 0 || runs.some(({ machine }) => machine.quick)) {
  console.error('Name the JSON files of full runs: node benchmarks/figures.ts [--update] FILE …');
  console.error('Runs made with --quick end before the code is warm, so they are not accepted.');
  process.exit(2);
}
if (values.update) runs.unshift(publishedRun(readFileSync(PAGE, 'utf8')));
const { subjects } = await loadSubjects();
const results = latestRows(runs);
// A missing workload could be the lowest ratio of its suite.
const missing = plan(parseOptions(['--headline']), subjects).filter(
  ({ suite, workload, subject }) =>
    !results.some(
      (it) => it.suite === suite && it.workload === workload.results[0]?.name && it.subject === subject.name,
    ),
);
if (missing.length > 0) {
  console.error('Nothing was written, because the headlines lack measurements. Add the files of:');
  for (const selection of new Set(missing.map(({ suite, workload }) => `${suite} --workload ${workload.name}`)))
    console.error(`npm run bench -- ${selection} --headline --json FILE`);
  process.exit(2);
}
const comparisons = compare(results);
writeFileSync(PAGE, figuresPage(runs, subjects));
writeFileSync(join(ROOT, 'docs', CHART_PATH), ratioChart(comparisons));
const readme = join(ROOT, 'README.md');
const section = `<!-- figures -->\n\n${readmeTable(results)}\n\n<!-- /figures -->`;
writeFileSync(readme, readFileSync(readme, 'utf8').replace(/<!-- figures -->.*<!-- \/figures -->/s, section));
