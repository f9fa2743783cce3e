/**
 * CI has two lanes. The core's lane always runs. The lane of the experimental services runs if their folders have changed
 * since it last passed.
 */
import { createHash } from 'node:crypto';
import type { SourceFile } from '../workspace.ts';
import type { Step } from './step.ts';

export type Lane = 'core' | 'experimental';

const EXPERIMENTAL_FOLDERS = [
  'packages/applications',
  'test/(durable|entity|langgraph|queue|web|workflow)',
  'test/simulations/(deployment|durable|entity|entity-runtime|hosts|programs|queues?|recovery|stores|timeline|workflow)',
  'examples/(chat|conversation|operations|order-workflow|playground|shop|webhooks|workflow-patterns)',
];
const EXPERIMENTAL_PATH = new RegExp(`^(${EXPERIMENTAL_FOLDERS.join('|')})/`);

/** Simulations, their services and benchmark suites. `durable` itself belongs to the core's lane. */
const EXPERIMENTAL_NAME =
  /^durable:|^(\w+:)?(deployment|entity|entities|queue|workflow)\b|^model:(hosts|postgres|runtime|stores|workers)\b/;

/** Returns the lane of a path, a simulation or a benchmark suite. */
export function laneOf(name: string): Lane {
  return EXPERIMENTAL_PATH.test(name) || EXPERIMENTAL_NAME.test(name) ? 'experimental' : 'core';
}

/** The name of a step shows its lane, so that `.ci/run experimental` selects that lane. */
export const nameIn = (lane: Lane, name: string): string => (lane === 'core' ? name : `${lane}: ${name}`);

export const isExperimental = ({ name }: Step): boolean => name.startsWith('experimental: ');

export function hashOfExperimental(committed: readonly SourceFile[]): string {
  const files = committed.filter(({ path }) => EXPERIMENTAL_PATH.test(path));
  const entries = files.map(({ path, text }) => `${path} ${text.length} ${text}`).sort();
  return createHash('sha256').update(entries.join(''), 'latin1').digest('hex').slice(0, 16);
}
