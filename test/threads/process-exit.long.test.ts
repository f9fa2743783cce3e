/** Checks that a stopped system leaves nothing that keeps the process alive, and that a running one keeps it alive. */

import { type ChildProcess, spawn } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterEach, describe, expect, it } from 'vitest';
import { testDirectory } from '../directories.ts';

const PROGRAM = fileURLToPath(new URL('./programs/ends.ts', import.meta.url));

const PRELOAD = new URL('./fixtures/preload-that-throws.ts', import.meta.url).href;

interface Ended {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
  readonly said: readonly unknown[];
  readonly errors: string;
}

const children: ChildProcess[] = [];
afterEach(() => {
  for (const child of children.splice(0)) child.kill('SIGKILL');
});

/** Runs the program until it exits, limited only by the test timeout. */
function start(way: string, ...options: string[]): { child: ChildProcess; ended: Promise<Ended>; says: Promise<void> } {
  const [flags, args] = options[0] === '--import' ? [options, []] : [[], options];
  const child = spawn(process.execPath, [...flags, PROGRAM, way, ...args], { stdio: ['ignore', 'pipe', 'pipe'] });
  children.push(child);
  let out = '';
  let errors = '';
  child.stderr?.on('data', (data) => {
    errors += data;
  });
  const says = new Promise<void>((resolve) => {
    child.stdout?.on('data', (data) => {
      out += data;
      resolve();
    });
  });
  const ended = new Promise<Ended>((resolve) => {
    child.once('close', (code, signal) => {
      const said = out
        .split('\n')
        .filter((line) => line !== '')
        .map((line) => JSON.parse(line));
      resolve({ code, signal, said, errors });
    });
  });
  return { child, ended, says };
}

describe('a process exits by itself', () => {
  for (const way of ['inline', 'disposed', 'disposedAfterDeaths', 'disposedInBackoff', 'disposedInRestarts']) {
    it(`after its system stops, leaving no thread, handle or timer (${way})`, async () => {
      expect(await start(way).ended).toMatchObject({ code: 0, said: [[]] });
    });
  }

  for (const [way, said] of [
    ['unref', 'unref'],
    ['unrefAfterDeath', 'unref'],
    ['unrefInBackoff', 'unref'],
    ['goneForGood', 'gone'],
  ]) {
    it(`while its system runs, if that is unref'd (${way})`, async () => {
      expect(await start(way as string).ended).toMatchObject({ code: 0, said: [said] });
    });
  }

  for (const [way, said] of [
    ['unrefAndDisposed', 'disposed'],
    ['unrefAndDrained', 'drained'],
  ]) {
    it(`only after its unref’d system is ${said}, if the program awaits that`, async () => {
      expect(await start(way as string).ended).toMatchObject({ code: 0, said: [said] });
    });
  }

  it('when a node fails to start', async () => {
    const { ended } = start('failsToStart', '--import', PRELOAD);
    const text = 'Cannot start node n2: it threw outside of an actor: Error: no second node.';
    expect(await ended).toMatchObject({ code: 0, said: [['TROUPE_NODE_START', text], []] });
  });

  it('when no compute thread can start: every task fails instead of waiting forever', async () => {
    const lost = ['TROUPE_COMPUTE_LOST', 'no second node.'];
    const { ended } = start('failsToCompute', '--import', PRELOAD);
    expect(await ended).toMatchObject({ code: 0, said: [lost, lost, lost, 'disposed'] });
  });
});

it('the output of a task is written even if the process exits right after it', async () => {
  expect(await start('printsInTask').ended).toMatchObject({ code: 0, said: [0, 1, 2] });
});

it('a process survives a node that exceeds its memory limit, however fast it allocates', async () => {
  expect(await start('outOfMemory').ended).toMatchObject({ code: 0, said: ['node-down'] });
});

it.each(['inline', 'threads'])('a process survives when its stderr is closed (%s)', async (nodes) => {
  const { child, ended } = start('unheard', nodes);
  child.stderr?.destroy();
  expect(await ended).toMatchObject({ code: 0, said: [0] });
});

it('a running system keeps its process alive', async () => {
  const { child, ended, says } = start('running');
  await says;
  await new Promise((resolve) => setTimeout(resolve, 500));
  expect(child.exitCode).toBeNull();
  child.kill('SIGKILL');
  expect((await ended).signal).toBe('SIGKILL');
});

it('SIGTERM drains the system: pending messages are handled, and the process exits by itself', async () => {
  const folder = testDirectory();
  const file = join(folder, 'journal');
  const { child, ended, says } = start('sigterm', file);
  await says;
  child.kill('SIGTERM');
  expect(await ended).toMatchObject({ code: 0, signal: null, said: ['ready', 'ended'] });
  expect(readFileSync(file, 'utf8').trim().split('\n')).toEqual(Array.from({ length: 100 }, (_, i) => `${i + 1}`));
});

it.each([
  ['also stops a process that a server keeps alive', [], { code: null, signal: 'SIGTERM' }],
  ['also stops PID 1 in a container, which ignores the default action', ['spared'], { code: 143, signal: null }],
  ['drains even if another listener exits the process when it is the only one', ['leaving'], { code: 0, signal: null }],
  ['leaves exiting to a program that has its own listener', ['listening'], { code: 0, signal: null }],
])('SIGTERM %s', async (_, options, end) => {
  const { child, ended, says } = start('sigtermServing', ...options);
  await says;
  child.kill('SIGTERM');
  expect(await ended).toMatchObject({ ...end, said: ['ready', 'ended'] });
});
