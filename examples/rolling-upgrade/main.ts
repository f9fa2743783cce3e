/**
 * Deploys version 2 of a bank to three processes, one at a time, while a client of version 1 keeps writing. One process is
 * killed on the way. Every result is compared with a plain calculation. It needs `nats-server`.
 */
import assert from 'node:assert/strict';
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempDisposable } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { createSystem } from 'troupe';
import { nats } from 'troupe/nats';
import { hasNatsServer, startNats } from 'troupe/nats/testing';
import { Bank as OldBank } from './release-1.ts';
import { Bank, FEE_CENTS } from './release-2.ts';
import '../textbook/outlive-reader.ts';

if (!hasNatsServer()) {
  console.error(
    'This example needs nats-server. Install it with "apt install nats-server" or "brew install nats-server".',
  );
  process.exit(1);
}

const PATIENT = { timeout: 60_000 };
await using folder = await mkdtempDisposable(join(tmpdir(), 'troupe-rolling-upgrade-'));
await using broker = await startNats();
const servers = broker.urls[0] as string;

const running = new Map<string, ChildProcess>();
await using _servers = {
  [Symbol.asyncDispose]: async () => void (await Promise.all([...running.keys()].map((name) => stop(name, 'SIGKILL')))),
};

async function launch(name: string, release: 1 | 2): Promise<void> {
  const child = fork(new URL('./member.ts', import.meta.url), [`${release}`, servers, name, join(folder.path, name)]);
  running.set(name, child);
  await new Promise((resolve, reject) => {
    child.once('message', resolve);
    child.once('exit', (code) => reject(new Error(`Process ${name} exited with code ${code} while it started.`)));
  });
}

async function stop(name: string, signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
  const child = running.get(name);
  running.delete(name);
  if (child?.kill(signal)) await once(child, 'exit');
}

await Promise.all(['a', 'b', 'c'].map((name) => launch(name, 1)));
await using system = await createSystem({
  nodes: 'inline',
  cluster: nats({ servers, name: 'example', process: 'client' }),
  logLevel: 'error',
});
await using oldClient = await OldBank.attach(system);
await using bank = await Bank.attach(system);

let phase: 'before' | 'switching' | 'after' | 'done' = 'before';
const deposits = { withoutFee: 0, withFee: 0 };

/** Deposits one euro at a time, and returns the expected balance in cents. */
async function keepDepositing(account: string): Promise<[string, number]> {
  let [cents, hasFee] = [0, false];
  for (let sentIn = phase; sentIn !== 'done'; sentIn = phase) {
    const balance = Math.round(100 * (await oldClient.ask.deposit({ account, amount: 1 }, PATIENT)));
    // Only a deposit that overlaps `upgrade` may run with either version.
    hasFee ||= sentIn === 'after' || (phase !== 'before' && balance !== cents + 100);
    cents += hasFee ? 100 - FEE_CENTS : 100;
    assert.equal(balance, cents);
    deposits[hasFee ? 'withFee' : 'withoutFee']++;
    await sleep(10);
  }
  return [account, cents];
}
const writers = Promise.all(['ada', 'bob', 'cyd', 'dee'].map(keepDepositing));

for (const [name, signal] of [
  ['a', 'SIGTERM'],
  ['b', 'SIGKILL'],
  ['c', 'SIGTERM'],
] as const) {
  await stop(name, signal);
  await launch(name, 2);
  const { running: version } = await bank.versions();
  console.log(`${name} got ${signal} and restarted with release 2; the group runs version ${version}`);
  assert.equal(version, 1);
}
await assert.rejects(bank.ask.balances(undefined, PATIENT), { code: 'TROUPE_VERSION_NOT_YET' });
console.log('the new read is rejected before the switch');

phase = 'switching';
await bank.upgrade(PATIENT);
phase = 'after';
const { running: version, oldestNeeded } = await bank.versions();
console.log(`the group runs version ${version}, and the oldest version that a store needs is ${oldestNeeded}`);
assert.deepEqual([version, oldestNeeded], [2, 2]);

await sleep(500);
phase = 'done';
const expected = new Map(await writers);
assert.deepEqual(await bank.ask.balances(undefined, PATIENT), expected);
assert.ok(deposits.withoutFee > 0 && deposits.withFee > 0);
console.log(
  `${deposits.withoutFee} deposits ran with version 1 and ${deposits.withFee} with version 2; all are correct`,
);
