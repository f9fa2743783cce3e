/** A member at its limits holds work back or rejects it, and loses none that it has acknowledged. */
import { protocol } from 'troupe/compose';
import { expect, it } from 'vitest';
import { Network, n1, n2, n3 } from './fixtures/network.ts';

const sender = protocol({
  indicates: (id: number) => id,
  upon: { deliver: ({ indicate }, id: number) => indicate(id) },
  on: {
    *sendMany({ send }, { to, count }: { to: string; count: number }) {
      for (let id = 0; id < count; id++) send(to).deliver(id);
    },
  },
});

it('holds back the calls of a part while its user is full, and delivers every indication', () => {
  const user = protocol({
    uses: { sender },
    volatile: () => ({ count: 0 }),
    volatileWrites: { add: (memory) => void memory.count++ },
    upon: {
      *sender({ local, sleep }) {
        yield* sleep(3_000);
        yield* local.add();
      },
    },
    on: { sendMany: ({ sender }, request: { to: string; count: number }) => sender.sendMany(request) },
  });
  const network = new Network(user, {}, {}, false);
  for (let round = 0; round < 4; round++) {
    network.request(n1, { handler: 'sendMany', payload: { to: n2, count: 6_000 } });
    network.run(100);
  }
  expect(network.replies).toEqual(Array(4).fill({ value: undefined }));
  expect(network.state(n2).tasks.size).toBeLessThan(20_000);
  network.run(10_000);
  expect(network.state(n2).volatile.data.count).toBe(24_000);
});

it('fails a send to a member that is 65,536 calls behind, and keeps the earlier ones', () => {
  const network = new Network(sender, {}, { retransmitTicks: 4_000 }, false);
  network.crash(n2);
  for (let round = 0; round < 8; round++)
    network.request(n1, { handler: 'sendMany', payload: { to: n2, count: 8_192 } });
  network.run(100);
  const send = (to: string) => network.ask('sendMany', { to, count: 1 });
  expect(send(n2)).toMatchObject({ error: { code: 'TROUPE_SERVICE_OVERLOADED', kind: 'overloaded' } });
  expect(send(n3)).toEqual({ value: undefined });
  network.restart(n2);
  network.run(20_000);
  expect(network.log.filter(({ kind }) => kind === 'indication')).toHaveLength(65_537);
  expect(send(n2)).toEqual({ value: undefined });
});
