import type * as commit from '@troupe/commit/service';
import { createSystem } from 'troupe';
import { checkListAppend, type MicroOperation, type Transaction } from 'troupe/check';
import { isTroupeError } from 'troupe/protocol';
import * as transactions from 'troupe/transactions';
import { expect, it } from 'vitest';
import { testDirectory } from '../directories.ts';
import { until } from '../until.ts';
import { Client } from './fixtures/participants.ts';

const FAULTS = process.env['TROUPE_LONG'] === 'short' ? 2 : 12;
const nodes = ['n1', 'n2', 'n3'];
const KEYS = 12;

/** Runs one random transaction on lists, and adds it to the history. */
async function appendOrRead(
  store: commit.TransactionalStore,
  history: Transaction[],
  clock: { now: number },
): Promise<void> {
  const process = history.length;
  const plan = [0, 1, 2].map((step): MicroOperation => {
    const key = `list ${Math.floor(Math.random() * KEYS)}`;
    return Math.random() < 0.5 ? { f: 'read', key, value: null } : { f: 'append', key, value: `${process}.${step}` };
  });
  const invoked = { process, operations: plan, invokedAt: clock.now++ };
  history.push({ ...invoked, outcome: 'info' });
  try {
    const operations = await store.transaction(async (tx) => {
      const done: MicroOperation[] = [];
      for (const operation of plan) {
        const list = (await tx.get<string[]>(operation.key as string)) ?? [];
        if (operation.f === 'append') tx.put(operation.key as string, [...list, operation.value]);
        done.push(operation.f === 'append' ? operation : { ...operation, value: list });
      }
      return done;
    });
    history[process] = { ...invoked, operations, outcome: 'ok', returnedAt: clock.now++ };
  } catch (error) {
    if (!isTroupeError(error)) throw error;
    if (error.code !== 'TROUPE_COMMIT_OUTCOME_UNKNOWN') history[process] = { ...invoked, outcome: 'fail' };
  }
}

it('a store is strictly serializable while the threads of its Raft members are killed or hang', async () => {
  const folder = testDirectory();
  await using system = await createSystem({
    nodes: nodes.map((name) => ({ name, restarts: FAULTS })),
    logLevel: 'fatal',
  });
  await using store = await transactions.start(system, { nodes, storage: { directory: folder } });
  const history: Transaction[] = [];
  const clock = { now: 0 };
  let isOver = false;
  const clients = Array.from({ length: 6 }, async () => {
    while (!isOver) await appendOrRead(store, history, clock);
  });
  const progress = async (): Promise<void> => {
    const from = history.length;
    await until(() => history.slice(from).filter(({ outcome }) => outcome === 'ok').length >= 30, 'commits');
  };
  for (let fault = 0; fault < FAULTS; fault++) {
    const node = nodes[fault % nodes.length] as string;
    await progress();
    if (fault % 2 === 1) await (await system.spawn(Client, undefined, { node })).ask.hang(700, { timeout: 60_000 });
    else await system.kill(node).then(() => system.whenUp(node));
  }
  await progress();
  isOver = true;
  await Promise.all(clients);
  expect(checkListAppend(history, { level: 'strict-serializable' })).toMatchObject({ verdict: 'ok', anomalies: [] });
});
