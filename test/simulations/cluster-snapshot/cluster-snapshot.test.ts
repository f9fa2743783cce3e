import { RandomChooser, runProcesses } from '@troupe/sim';
import { expect, it } from 'vitest';
import type { Audit } from './cluster-bank.ts';
import { bugs } from './cluster-snapshot.bug.ts';
import simulation from './cluster-snapshot.ts';

it.each(bugs)('finds $id: $what', { timeout: 120_000, tags: 'full' }, async ({ inject }) => {
  const broken = async (run: typeof simulation, seed: number) =>
    (await runProcesses(run, new RandomChooser(seed))).violation?.property;
  let seed = 0;
  while ((await broken(inject(simulation), seed)) !== 'every snapshot has the right total')
    expect(++seed).toBeLessThan(200);
  expect(await broken(simulation, seed)).toBeUndefined();
});

it.each<[string, (audit: Audit) => Audit]>([
  ['an account', (audit) => ({ ...audit, accounts: audit.accounts.filter(({ name }) => name.endsWith('payer')) })],
  [
    'transfers',
    ({ accounts }) => ({
      accounts: accounts.map((account) => ({
        ...account,
        balance: account.received.reduce((rest, { amount }) => rest - amount, account.balance),
        received: [],
      })),
      deposits: [],
      replies: [],
    }),
  ],
])('does not blame faults if every snapshot lacks %s', { timeout: 120_000 }, async (_, damage) => {
  const run: typeof simulation.run = async (world) => {
    await simulation.run(world);
    const { audits } = world.observed;
    audits.splice(0, audits.length, ...audits.map(damage));
  };
  const { violation } = await runProcesses({ ...simulation, run }, new RandomChooser(0));
  expect(violation?.property).toBe('without faults, no money or account is missing');
});
