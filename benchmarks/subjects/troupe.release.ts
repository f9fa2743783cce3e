/**
 * An earlier release, taken from the Git history. It runs the same benchmark code as `troupe`, and is loaded in the same
 * way. The modules that this file imports may therefore use only names and options that the release has.
 */
import { cpSync, existsSync, globSync, mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { extract, hasCommit } from '@troupe/test/releases';
import { runtimeOf } from './installed-runtime.ts';
import type { Prepare, Subject } from './subject.ts';
import { dht } from './troupe.dht.ts';
import { paxos } from './troupe.paxos.ts';
import { pbft } from './troupe.pbft.ts';
import { firstPut } from './troupe.raft.first-put.ts';
import { raft } from './troupe.raft.ts';
import { savina } from './troupe.savina.ts';
import { tasks } from './troupe.tasks.ts';
import { threads } from './troupe.threads.ts';

const VERSION = '0.9.0';
const COMMIT = '7b86b4ae';
/** Inside this workspace, so that the release finds its third-party dependencies. */
const ROOT = join(import.meta.dirname, '../../dist/releases', COMMIT);

export const subjects: readonly Subject[] = [
  {
    name: `troupe:${VERSION}`,
    kind: 'troupe',
    note: `release ${VERSION}, with the same settings as troupe`,
    unavailable: () => (hasCommit(COMMIT) ? undefined : `the commit ${COMMIT} is missing. Run git fetch --unshallow.`),
    preload: () => runtimeOf(releaseRoot()),
    suites: {
      threads: only(
        threads,
        'counting-small',
        'counting-with-ref',
        'counting-realistic',
        'ask-16',
        'real-json',
        'real-text',
      ),
      tasks: only(tasks, 'small-256', 'real-json', 'real-text'),
      savina: only(savina, 'bank'),
      raft: { ...only(raft, 'put-memory-256'), 'first-put': () => firstPut(releaseRoot()) },
      pbft: only(pbft, 'mac-1', 'mac-256'),
      paxos: only(paxos, 'commit-256'),
      dht: only(dht, 'put-64', 'put-durable-64'),
    },
  },
];

/** Returns the release's workspace. The first run extracts it, and later runs reuse it. */
function releaseRoot(): string {
  const marker = join(ROOT, 'extracted');
  if (existsSync(marker)) return ROOT;
  rmSync(ROOT, { recursive: true, force: true });
  using release = extract(COMMIT, 'package.json', 'tsconfig.json', 'packages', 'scripts');
  cpSync(release.path, ROOT, { recursive: true });
  mkdirSync(join(ROOT, 'node_modules/@troupe'), { recursive: true });
  for (const manifest of globSync(join(ROOT, 'packages/{*,*/*}/package.json'))) {
    const { name } = JSON.parse(readFileSync(manifest, 'utf8')) as { name: string };
    symlinkSync(dirname(manifest), join(ROOT, 'node_modules', name), 'junction');
  }
  writeFileSync(marker, '');
  return ROOT;
}

/** Selects workloads of the subject `troupe`. */
function only(workloads: Readonly<Record<string, Prepare>>, ...names: string[]): Record<string, Prepare> {
  return Object.fromEntries(Object.entries(workloads).filter(([name]) => names.includes(name)));
}
