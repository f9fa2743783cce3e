/** `node benchmarks/figures.ts FILE …` writes docs/figures.md and the README's table from `npm run bench -- --json FILE`. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { figuresPage } from './harness/figures-page.ts';
import { ratioTable } from './harness/ratios.ts';
import type { Document } from './harness/result.ts';
import { loadSubjects } from './subjects/registry.ts';

const runs = process.argv.slice(2).map((file) => JSON.parse(readFileSync(file, 'utf8')) as Document);
if (runs.length === 0 || runs.some(({ machine }) => machine.quick)) {
  console.error('Name the JSON files of full runs: node benchmarks/figures.ts FILE …');
  console.error('Runs made with --quick end before the code is warm, so they are not accepted.');
  process.exit(2);
}
const { subjects } = await loadSubjects();
writeFileSync(join(import.meta.dirname, '../docs/figures.md'), figuresPage(runs, subjects));
const readme = join(import.meta.dirname, '../README.md');
const table = `<!-- figures -->\n\n${ratioTable(runs)}\n\n<!-- /figures -->`;
writeFileSync(readme, readFileSync(readme, 'utf8').replace(/<!-- figures -->.*<!-- \/figures -->/s, table));
