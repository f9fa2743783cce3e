import { createSystem } from 'troupe';
import { RandomChooser } from 'troupe/sim';
import { expect, it } from 'vitest';
import { allUp, replicas, simulateProcesses } from '../simulate.ts';
import { keys, MEMBERS } from './fixtures/accounts.ts';
import { BankOnBroadcast, BankOnPaxos, BankOnPbft, BankOnRaft, bank, diary } from './fixtures/diary.ts';
import { Network } from './fixtures/network.ts';

const BANKS = [BankOnRaft, BankOnPaxos, BankOnPbft, BankOnBroadcast] as (typeof BankOnPbft)[];

it.each(BANKS)('$name equals a plain object, and no call of the kind failed has changed it', async (Bank) => {
  const main = async () => {
    const options = { nodes: replicas(MEMBERS, 'main'), storage: { directory: '/data' } };
    const handle = await Bank.start(await createSystem(), {
      ...options,
      ...(Bank === BankOnPbft && { keys }),
    } as never);
    return { ask: handle.ask };
  };
  const chooser = new RandomChooser(1);
  const nameOf = () => ['ann', 'bob', 'rob'][chooser.choose('name', 3)] as string;
  const plain = bank.init();
  const kinds = new Set<string>();
  await simulateProcesses({ processes: { a: main } }, async (world) => {
    await allUp(world);
    for (const end of ['kill', 'stop'] as const) {
      await world.call('a', async ({ ask }) => {
        for (let left = 12; left > 0; left--) {
          const transfer = { from: nameOf(), to: nameOf(), cents: chooser.choose('cents', 100) };
          const before = structuredClone(plain);
          const expected = await Promise.try(bank.on.transfer, plain, transfer).catch(() => 'rejected');
          const result = await ask.transfer(transfer).catch(({ code, kind }) => {
            kinds.add(`${code} ${kind}`);
            if (kind !== 'outcome-unknown') expect(plain).toEqual(before);
            return 'rejected';
          });
          expect(result).toBe(expected);
        }
        await expect(ask.centsOf('rob')).rejects.toMatchObject({ kind: 'failed' });
      });
      await world[end]('a');
      await world.start('a');
      expect(await world.call('a', ({ ask }) => ask.accounts())).toEqual(plain);
    }
  });
  expect(kinds).toEqual(new Set(['TROUPE_REFUSED failed', 'TROUPE_PROTOCOL_HANDLER_FAILED outcome-unknown']));
});

it("a protocol's error has the kind failed only if no write has run", () => {
  const network = new Network(diary);
  const replies = [network.ask('addAndThrow'), network.ask('throwAfter', true), network.ask('throwAfter', false)];
  expect(replies.map(({ error }) => error.kind)).toEqual(['outcome-unknown', 'outcome-unknown', 'failed']);
});
