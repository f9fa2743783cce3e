/** Irregular values: files of the checkout's dependencies, in the order of their paths. */
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

/** A parsed `package.json`, or the text of a README. */
export type RealValue = string | { readonly name: string; readonly version: string };

const DEPENDENCIES = join(import.meta.dirname, '../../node_modules');

/** Unscoped packages only, which leaves out the workspace's own. */
function read(name: string): string[] {
  const files = globSync(`[a-z]*/${name}`, { cwd: DEPENDENCIES }).filter((file) => !file.startsWith('troupe/'));
  return files.sort().map((file) => readFileSync(join(DEPENDENCIES, file), 'utf8'));
}

/** The values of each workload. */
export const REAL_VALUES: Readonly<Record<string, () => readonly RealValue[]>> = {
  'real-json': () => read('package.json').map((text) => JSON.parse(text) as RealValue),
  'real-text': () => read('README.md'),
};

/** A number that depends on the value, and costs almost nothing to compute. */
export function fingerprint(value: RealValue): number {
  return (typeof value === 'string' ? value : `${value.name}${value.version}`).length;
}
