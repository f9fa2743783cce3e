/** hashicorp/raft, built from Debian's Go packages. The program is in `peers/hashicorp`. */
import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { Bench } from '../harness/outcome.ts';
import { startLinePeer } from '../peers/line-peer.ts';
import { KEYS, VALUE_BYTES } from '../workloads/raft.ts';
import { scratch } from '../workloads/storage.ts';
import type { Prepare, Subject } from './subject.ts';

const GOPATH = '/usr/share/gocode';
const SOURCES = join(import.meta.dirname, '../peers/hashicorp');
const PROGRAM = join(import.meta.dirname, '../../dist/hashicorp-raft');

export const subjects: readonly Subject[] = [
  {
    name: 'hashicorp',
    kind: 'peer',
    note: 'hashicorp/raft in Go: three members and the callers in one process, with one log entry for each put. Its in-memory transport passes pointers. Durable logs are in BoltDB, and `-sync` covers their whole transactions.',
    unavailable,
    suites: { raft: workloads(false) },
  },
  {
    name: 'hashicorp:packed',
    kind: 'peer',
    note: 'with added code that packs the waiting puts into one log entry, as Troupe does by itself',
    unavailable,
    suites: { raft: workloads(true) },
  },
];

function unavailable(): string | undefined {
  const hasLibraries = existsSync(join(GOPATH, 'src/github.com/hashicorp/raft-boltdb'));
  if (hasLibraries && spawnSync('go', ['version']).status === 0) return undefined;
  return "it needs Debian's golang-go, golang-github-hashicorp-raft-dev and golang-github-hashicorp-raft-boltdb-dev";
}

function workloads(isPacked: boolean): Record<string, Prepare> {
  return {
    'put-durable-1': () => puts('durable', 1, isPacked),
    'put-memory-1': () => puts('memory', 1, isPacked),
    'put-durable-64': () => puts('durable', 64, isPacked),
    'put-durable-256': () => puts('durable', 256, isPacked),
    'put-memory-256': () => puts('memory', 256, isPacked),
  };
}

async function puts(storage: 'durable' | 'memory', inFlight: number, packed: boolean): Promise<Bench> {
  // Go builds nothing if the program is up to date.
  const env = { ...process.env, GOPATH, GO111MODULE: 'off' };
  execFileSync('go', ['build', '-buildvcs=false', '-o', PROGRAM], { cwd: SOURCES, env });
  const { folder, remove } = scratch();
  const directory = storage === 'durable' ? folder : '';
  const flags = { directory, packed, 'in-flight': inFlight, keys: KEYS, 'value-bytes': VALUE_BYTES };
  const options = Object.entries(flags).map(([name, value]) => `-${name}=${value}`);
  const peer = await startLinePeer(PROGRAM, options, `put-${storage}-${inFlight}`);
  return {
    ...peer,
    async close() {
      await peer.close?.();
      remove();
    },
  };
}
