/**
 * Four parties that do not trust each other keep one ledger. Each is a process with only its own key, and they connect
 * directly over TLS. The bank misbehaves in five ways, while two customers pay each other and an auditor checks the
 * balances. The others then replace the bank, although it keeps writing.
 */
import assert from 'node:assert/strict';
import { type ChildProcess, execFile, fork } from 'node:child_process';
import { once } from 'node:events';
import { copyFileSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { freePorts } from '@troupe/nats/testing';
import { createSystem, isTroupeError } from 'troupe';
import * as pbft from 'troupe/pbft';
import { ledger } from '../byzantine-ledger/ledger.ts';
import { owned } from './accounts.ts';
import type { Fault } from './faulty-party.ts';
import { Ledger } from './ledger.ts';

const HONEST = ['exchange', 'insurer', 'regulator'];
/** The first by name is the first primary. */
const PARTIES = ['bank', ...HONEST];
const CLIENTS = ['ada', 'bo', 'auditor'];
const BACKUP = 'sealed.backup';
const root = mkdtempSync(join(tmpdir(), 'consortium-'));
const running = new Map<string, ChildProcess>();
process.once('exit', () => {
  for (const child of running.values()) child.kill('SIGKILL');
  rmSync(root, { recursive: true, force: true, maxRetries: 5 });
});

// The processes load the same sources, so they share the compiled code.
process.env['NODE_COMPILE_CACHE'] ??= join(root, 'compiled');

// Each party makes its key in its own directory. Only the public entries and the roster are shared.
const ports = await freePorts(PARTIES.length + 1);
for (const name of CLIENTS) await troupe(`pbft key ${name} --name ${name}`);
await Promise.all(
  PARTIES.map((name, at) => troupe(`pbft key ${name} --name ${name} --address 127.0.0.1:${ports[at]}`)),
);
console.log(await troupe(`pbft roster roster.json ${entriesOf(PARTIES)}`));
for (const name of PARTIES) {
  copyFileSync(join(root, 'roster.json'), join(root, name, 'roster.json'));
  await pbft.bootstrap({ directory: join(root, name, 'data'), name: 'Ledger', nodes: [name] });
}
await Promise.all([run('bank', 'equivocates'), ...HONEST.map((name) => run(name))]);

await using system = await createSystem({ logLevel: 'error' });
let [handle, ada, bo] = await Promise.all([attach('auditor'), attach('ada'), attach('bo')]);
const expected = owned.create();
let transfers = 0;

await pay('equivocates');
await until(async () => (await handle.proofs()).some(({ replica }) => replica === 'bank'));
console.log('  The others hold two conflicting signatures of the bank.');

await kill('bank');
await pay('is killed');

await run('bank', 'stops reading');
await pay('stops reading');

const answers = await run('bank', "claims another's name");
assert.equal(answers.filter((answer) => answer.includes('no entry with this name and key')).length, HONEST.length);
await pay("claims another's name");

await run('bank', 'sends malformed frames');
await pay('sends malformed frames');
await until(async () => (await statuses()).filter(({ dropped }) => dropped['malformed message']).length === 3);

await run('bank');
await pay('runs the correct program again');
await until(async () => (await statuses()).filter(({ index }) => index === transfers).length === PARTIES.length);
console.log(`All four parties have applied ${transfers} transfers.`);
assert.equal(await handle.propose({ from: 'cy', to: 'bo', amount: 1 }, { timeout: 60_000 }), 'declined');
console.log("The auditor cannot spend from a customer's account.");

// The others seal the group and take their backups. The bank does not help, and keeps writing.
await using bank = await attach('bank');
const bankPayments = { acknowledged: 0, rejected: 0, isStopped: false };
const bankWrites = keepPaying();
await until(async () => bankPayments.acknowledged > 0);
await Promise.all(
  HONEST.map(async (name) => {
    await using own = await attach(name);
    await own.seal({ timeout: 60_000 });
    await own.backup(join(root, name, BACKUP), { timeout: 60_000 });
  }),
);
await until(async () => bankPayments.rejected > 0);

// Each checks the new roster against its own backup while the old group still runs. The newcomer can use any copy.
const successors = [...HONEST, 'notary'];
await troupe(`pbft key notary --name notary --address 127.0.0.1:${ports.at(-1)}`);
await troupe(`pbft roster new.json ${entriesOf(successors)} --restore exchange/${BACKUP}`);
await Promise.all(HONEST.map((name) => troupe(`pbft check new.json --restore ${name}/${BACKUP}`)));
copyFileSync(join(root, 'insurer', BACKUP), join(root, 'notary', BACKUP));
bankPayments.isStopped = true;
await bankWrites;
await Promise.all([handle, ada, bo].map((each) => each.close()));
for (const directory of ['.', ...successors])
  copyFileSync(join(root, 'new.json'), join(root, directory, 'roster.json'));
await Promise.all(successors.map((name) => launch(name, './party.ts', BACKUP)));

[handle, ada, bo] = await Promise.all([attach('auditor'), attach('ada'), attach('bo')]);
await pay('is expelled');
console.log(
  `  Its ${bankPayments.acknowledged} acknowledged payments are kept, and ${bankPayments.rejected} were rejected.`,
);
await until(() =>
  bank.read(null, { timeout: 500 }).then(
    () => false,
    (error) => isTroupeError(error, 'TROUPE_PBFT_KEYS_FOREIGN'),
  ),
);
console.log("  The new group rejects the bank's key.");
await Promise.all(running.keys().map(kill));

async function keepPaying(): Promise<void> {
  const transfer = { from: 'bank', to: 'cy', amount: 1 };
  while (!bankPayments.isStopped) {
    try {
      assert.equal(
        await bank.propose(transfer, { timeout: 60_000 }),
        ledger.apply(expected, transfer, undefined as never),
      );
      bankPayments.acknowledged++;
    } catch (error) {
      if (!isTroupeError(error, 'TROUPE_PBFT_SEALED')) throw error;
      bankPayments.rejected++;
      await sleep(200);
    }
  }
}

function entriesOf(parties: readonly string[]): string {
  return [...parties, ...CLIENTS].map((name) => `${name}/${name}.public.json`).join(' ');
}

async function attach(client: string) {
  return await pbft.attach(system, {
    machine: Ledger,
    roster: await pbft.readRoster(join(root, 'roster.json')),
    key: await pbft.readKey(join(root, `${client}/${client}.private.json`)),
  });
}

/** Makes transfers, and compares their results and the balances with a local copy of the ledger. */
async function pay(situation: string): Promise<void> {
  const options = { timeout: 60_000 };
  for (const end = transfers + 20; transfers < end; transfers++) {
    const [payer, from, to] = transfers % 2 === 0 ? [ada, 'ada', 'bo'] : [bo, 'bo', 'ada'];
    const transfer = { from, to, amount: 1 + ((transfers * 37) % 150) };
    assert.equal(await payer.propose(transfer, options), ledger.apply(expected, transfer, undefined as never));
  }
  assert.deepEqual(await handle.read(null, options), expected);
  console.log(`The bank ${situation}: after ${transfers} transfers,`, Object.fromEntries(expected));
}

async function statuses(): Promise<pbft.PbftStatus[]> {
  return [...(await handle.status()).values()].flatMap((status) => (status instanceof Error ? [] : [status]));
}

async function until(holds: () => Promise<boolean>): Promise<void> {
  for (const deadline = Date.now() + 60_000; !(await holds()); await sleep(100))
    assert.ok(Date.now() < deadline, `Timed out: ${holds}`);
}

function run(name: string, fault?: Fault): Promise<string[]> {
  return fault === undefined ? launch(name, './party.ts') : launch(name, './faulty-party.ts', fault);
}

/** Replaces a party's process, and resolves with the new one's first message. */
async function launch(name: string, program: string, ...args: string[]): Promise<string[]> {
  await kill(name);
  const child = fork(new URL(program, import.meta.url), [name, ...args], { cwd: join(root, name) });
  running.set(
    name,
    child.once('exit', (code) => assert.ok(child.killed, `${name} exited with code ${code}`)),
  );
  return (await once(child, 'message'))[0];
}

async function kill(name: string): Promise<void> {
  const child = running.get(name);
  if (child?.kill('SIGKILL')) await once(child, 'exit');
}

/** Runs `npx troupe ARGUMENTS`. */
async function troupe(args: string): Promise<string> {
  const program = join(import.meta.dirname, '../../scripts/troupe.js');
  return (await promisify(execFile)(process.execPath, [program, ...args.split(' ')], { cwd: root })).stdout;
}
