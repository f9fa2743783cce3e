import { describe, expect, it } from 'vitest';
import { until } from '../../until.ts';
import {
  created,
  type Delivered,
  disagreement,
  duplicates,
  missing,
  outOfFifo,
  outOfTotalOrder,
} from './deliveries.ts';
import {
  BestEffort,
  Causal,
  Fifo,
  LinkedUniform,
  Reliable,
  Sequenced,
  TotalOrder,
  Uniform,
} from './fixtures/stacks.ts';
import { type AnyStack, IDS, type Id, onEveryHost, stage } from './stage.ts';

interface Stack {
  readonly name: string;
  readonly definition: AnyStack;
  readonly options?: object;
  readonly isFifo?: true;
  readonly isTotal?: true;
  /** The survivors also deliver whatever a crashed node delivered. Otherwise only the survivors must agree. */
  readonly isUniform?: true;
  /** The survivors agree and make progress whichever node crashes. */
  readonly survives?: true;
  /** The number of messages per broadcast among three members, including those to the sender itself, if it is fixed. */
  readonly cost?: number;
}

const ELECTING = { periodTicks: 25 };

const STACKS: readonly Stack[] = [
  { name: 'best-effort', definition: BestEffort, cost: 3 },
  { name: 'reliable', definition: Reliable, survives: true, cost: 9 },
  { name: 'uniform', definition: Uniform, survives: true, isUniform: true, cost: 9 },
  { name: 'uniform over perfect links', definition: LinkedUniform, survives: true, isUniform: true },
  { name: 'FIFO', definition: Fifo, isFifo: true, survives: true, cost: 9 },
  { name: 'causal', definition: Causal, isFifo: true, survives: true, cost: 9 },
  { name: 'sequenced', definition: Sequenced, isFifo: true, isTotal: true, cost: 4 },
  { name: 'total order', definition: TotalOrder, options: ELECTING, isTotal: true, isUniform: true, survives: true },
];

const MESSAGES = 200;
const broadcast = (payload: string) => ({ kind: 'broadcast', message: payload }) as never;

type Host = Parameters<typeof stage>[0];
type Deliveries = Parameters<typeof duplicates>[0];

function expectOnceAndInOrder({ isFifo, isTotal }: Stack, delivered: Deliveries, sent: Set<string>): void {
  expect(duplicates(delivered)).toEqual([]);
  expect(created(delivered, sent)).toEqual([]);
  if (isFifo) expect(outOfFifo(delivered)).toEqual([]);
  if (isTotal) expect(outOfTotalOrder(delivered)).toEqual([]);
}

async function broadcastWithoutFaults(host: Host, stack: Stack): Promise<void> {
  const { definition, options, cost } = stack;
  await using group = await stage(host, definition, options);
  const sent = new Set<string>();
  for (let payload = 0; payload < MESSAGES; payload++) {
    for (const id of IDS) {
      sent.add(`${id}:${payload}`);
      group.member(id).tell.request(broadcast(`${id}:${payload}`));
    }
  }
  await until(async () => (await group.recorder.ask.count()) >= IDS.length * sent.size);
  const delivered = await group.told<Delivered>();
  expect(missing(delivered, IDS, sent)).toEqual([]);
  expectOnceAndInOrder(stack, delivered, sent);
  if (cost !== undefined) expect(await group.sent()).toBe(cost * sent.size);
  for (const id of IDS) {
    const { ignored, lost } = await group.member(id).ask.status();
    // Some messages about a round always arrive after it has been decided.
    const reasons = [...ignored.keys()].filter((reason) => reason !== 'a message for a key that is retired');
    expect({ reasons, lost }).toEqual({ reasons: [], lost: 0 });
  }
}

async function broadcastThroughCrash(host: Host, stack: Stack, victim: Id): Promise<void> {
  const { definition, options, isUniform } = stack;
  await using group = await stage(host, definition, options);
  const left = IDS.filter((id) => id !== victim);
  const sent = new Set<string>();
  const send = (id: Id, payload: number) => {
    sent.add(`${id}:${payload}`);
    group.member(id).tell.request(broadcast(`${id}:${payload}`));
  };
  for (let payload = 0; payload < MESSAGES; payload++) for (const id of IDS) send(id, payload);
  // Crash partway through, when some of its messages are in flight and some have not started.
  await until(async () => (await group.recorder.ask.count()) >= MESSAGES / 4);
  await group.crash(victim);
  for (let payload = MESSAGES; payload < 2 * MESSAGES; payload++) for (const id of left) send(id, payload);
  const due = [...sent].filter((payload) => !payload.startsWith(victim));
  await until(async () => missing(await group.told<Delivered>(), left, due).length === 0);
  // Without ordering, the victim's last messages may still be in flight. Each must reach both survivors or
  // neither.
  await until(async () => {
    const delivered = await group.told<Delivered>();
    return disagreement(delivered, left, isUniform ? IDS : left).length === 0;
  });
  const delivered = await group.told<Delivered>();
  expect(delivered.get(victim)?.length ?? 0).toBeLessThan(sent.size);
  expectOnceAndInOrder(stack, delivered, sent);
}

onEveryHost((host) => {
  for (const stack of STACKS) {
    describe(`${stack.name} broadcast`, () => {
      it('delivers every message everywhere, once and in the promised order, at the expected cost', () =>
        broadcastWithoutFaults(host, stack));

      if (stack.survives)
        it.each(IDS)('continues when %s crashes, and the survivors agree', (victim) =>
          broadcastThroughCrash(host, stack, victim),
        );
    });
  }
});
