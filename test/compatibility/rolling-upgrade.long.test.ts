/** Four processes of the last release, taken from Git, are replaced with this checkout one at a time, under load. */
import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { hasNatsServer, startNats } from 'troupe/nats/testing';
import * as pbft from 'troupe/pbft';
import { describe, expect, it, onTestFailed, vi } from 'vitest';
import { checkOut, hasCommit, RELEASES } from './fixtures/releases.ts';
import { Child } from './fixtures/rolling/child.ts';
import { PROCESSES } from './fixtures/rolling/definitions.ts';
import { Load, SERVICES } from './fixtures/rolling/load.ts';
import { ROOT } from './fixtures/troupe.ts';

const RELEASE = RELEASES.at(-1) as string;

interface Step {
  readonly process: string;
  readonly signal: 'SIGTERM' | 'SIGKILL';
  readonly to: 'current' | 'released';
}

type Running = ReadonlyMap<string, Child>;

const eventually = <T>(check: () => T | Promise<T>): Promise<T> =>
  vi.waitFor(check, { timeout: 90_000, interval: 500 });

const urlOf = ({ root }: Child): string => pathToFileURL(root).href;

/** Returns the checkouts that the modules of Troupe among `urls` belong to. */
const checkoutsOf = (urls: readonly string[]): Set<string> =>
  new Set(urls.flatMap((url) => /^(.*)\/packages\/[^/]+\/src\//.exec(url)?.[1] ?? []));

async function expectProgress(load: Load): Promise<void> {
  const { lastId } = load;
  await eventually(() => load.unexpectedErrors.length > 0 || expect(load.stalledSince(lastId)).toEqual([]));
  expect(load.unexpectedErrors).toEqual([]);
}

/** Every write that has been acknowledged takes effect, and no write does so twice. */
async function expectAppliedOnce(load: Load, reader: Child): Promise<void> {
  const acknowledged = [...load.acknowledged];
  for (const service of SERVICES)
    await eventually(async () => {
      const ids = await reader.call('read', service);
      const lost = acknowledged.filter((write) => write.service === service && !ids.includes(write.id));
      const twice = ids.filter((id, index) => ids.indexOf(id) !== index);
      expect({ service, lost, twice }).toEqual({ service, lost: [], twice: [] });
    });
}

/** The process gets replies and errors from worker threads of every release that is running. */
async function expectMixed(running: Running, child: Child): Promise<void> {
  await eventually(async () => {
    expect(checkoutsOf(await child.call('hosts'))).toEqual(new Set(running.values().map(urlOf)));
    expect(new Set(await child.call('errors'))).toEqual(new Set(['RangeError: too much E_LIMIT Error: the cause']));
  });
}

async function expectNewFormats(running: Running, isOn: boolean): Promise<void> {
  for (const child of running.values()) if (child.root === ROOT) expect(await child.call('usesNewFormats')).toBe(isOn);
}

/** Starts all processes on the release, and restarts one in each step. */
async function roll(steps: readonly Step[]): Promise<void> {
  using release = checkOut(RELEASE);
  using data = mkdtempDisposableSync(join(tmpdir(), 'upgrade-'));
  await using broker = await startNats();
  await pbft.writeKeys(join(data.path, 'keys'), pbft.generateKeys({ nodes: PROCESSES }));
  const log: string[] = [];
  onTestFailed(() => console.error(log.join('')));
  const running = new Map<string, Child>();
  await using children = new AsyncDisposableStack();

  async function start(name: string, root: string): Promise<Child> {
    const child = new Child(root, [name, broker.urls.join(), data.path], (text) => log.push(`${name}: ${text}`));
    children.defer(async () => void (await child.stop('SIGKILL')));
    await child.started;
    expect(checkoutsOf(await child.call('modules'))).toEqual(new Set([urlOf(child)]));
    running.set(name, child);
    await eventually(async () => expect(await child.call('health')).toMatchObject({ isReady: true }));
    return child;
  }

  let [latest] = (await Promise.all(PROCESSES.map((name) => start(name, release.path)))) as [Child];
  await using load = new Load(running);
  await expectProgress(load);
  await eventually(() => latest.call('beginDiary', steps.length));
  const diary: string[] = [];
  for (const { process, signal, to } of steps) {
    const entry = `step ${diary.length + 1}: ${process} to the ${to} code`;
    diary.push(entry);
    log.push(`${entry}\n`);
    const stopping = running.get(process) as Child;
    running.delete(process);
    expect(await stopping.stop(signal)).toBe(signal === 'SIGKILL' ? signal : 0);
    // Each quorum now needs all three remaining processes, whatever their releases.
    if (signal === 'SIGKILL') await expectProgress(load);
    await expectNewFormats(running, false);
    latest = await start(process, to === 'current' ? ROOT : release.path);
    await Promise.all([
      expectProgress(load),
      expectAppliedOnce(load, latest),
      eventually(() => latest.call('writeDiary', entry)),
      ...running.values().map((child) => expectMixed(running, child)),
    ]);
  }

  await eventually(() => expectNewFormats(running, true));
  await expectProgress(load);
  await load[Symbol.asyncDispose]();
  await expectAppliedOnce(load, latest);
  expect(await latest.call('readDiary')).toEqual(diary);
  expect(load.unexpectedErrors).toEqual([]);
  // Retries would hide a message that the other release cannot read.
  expect(log.filter((line) => /was refused|MALFORMED|UNREADABLE|UNKNOWN_HANDLER|TROUPE_\w*VERSION/.test(line))).toEqual(
    [],
  );
}

describe.skipIf(!hasNatsServer() || !hasCommit(RELEASE))(
  `a cluster under load (needs nats-server and commit ${RELEASE})`,
  { timeout: 900_000 },
  () => {
    it('is upgraded one process at a time', () =>
      roll([
        { process: 'a', signal: 'SIGTERM', to: 'current' },
        { process: 'b', signal: 'SIGKILL', to: 'current' },
        { process: 'c', signal: 'SIGTERM', to: 'current' },
        { process: 'd', signal: 'SIGTERM', to: 'current' },
      ]));

    it('is rolled back from the middle of an upgrade', { tags: 'full' }, () =>
      roll([
        { process: 'a', signal: 'SIGTERM', to: 'current' },
        { process: 'b', signal: 'SIGTERM', to: 'current' },
        { process: 'a', signal: 'SIGKILL', to: 'released' },
        { process: 'b', signal: 'SIGTERM', to: 'released' },
      ]),
    );
  },
);
