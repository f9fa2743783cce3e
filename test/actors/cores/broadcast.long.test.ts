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

const WORDS = 200;
const broadcast = (word: string) => ({ kind: 'broadcast', message: word }) as never;

onEveryHost((host) => {
  for (const { name, definition, options, isFifo, isTotal, isUniform, survives, cost } of STACKS) {
    describe(`${name} broadcast`, () => {
      it('delivers every message everywhere, once and in the promised order, at the expected cost', async () => {
        await using group = await stage(host, definition, options);
        const said = new Set<string>();
        for (let word = 0; word < WORDS; word++) {
          for (const id of IDS) {
            said.add(`${id}:${word}`);
            group.member(id).tell.request(broadcast(`${id}:${word}`));
          }
        }
        await until(async () => (await group.recorder.ask.count()) >= IDS.length * said.size);
        const told = await group.told<Delivered>();
        expect(missing(told, IDS, said)).toEqual([]);
        expect(duplicates(told)).toEqual([]);
        expect(created(told, said)).toEqual([]);
        if (isFifo) expect(outOfFifo(told)).toEqual([]);
        if (isTotal) expect(outOfTotalOrder(told)).toEqual([]);
        if (cost !== undefined) expect(await group.sent()).toBe(cost * said.size);
        for (const id of IDS) {
          const { ignored, lost } = await group.member(id).ask.status();
          // Some messages about a round always arrive after it has been decided.
          const reasons = [...ignored.keys()].filter((reason) => reason !== 'a message for a key that is retired');
          expect({ reasons, lost }).toEqual({ reasons: [], lost: 0 });
        }
      });

      if (survives) {
        it.each(IDS)('continues when %s crashes, and the survivors agree', async (victim) => {
          await using group = await stage(host, definition, options);
          const left = IDS.filter((id) => id !== victim);
          const said = new Set<string>();
          const say = (id: Id, word: number) => {
            said.add(`${id}:${word}`);
            group.member(id).tell.request(broadcast(`${id}:${word}`));
          };
          for (let word = 0; word < WORDS; word++) for (const id of IDS) say(id, word);
          // Crash partway through, when some of its messages are in flight and some have not started.
          await until(async () => (await group.recorder.ask.count()) >= WORDS / 4);
          await group.crash(victim);
          for (let word = WORDS; word < 2 * WORDS; word++) for (const id of left) say(id, word);
          const due = [...said].filter((word) => !word.startsWith(victim));
          await until(async () => missing(await group.told<Delivered>(), left, due).length === 0);
          // Without ordering, the victim's last messages may still be in flight. Each must reach both survivors or
          // neither.
          await until(async () => {
            const told = await group.told<Delivered>();
            return disagreement(told, left, isUniform ? IDS : left).length === 0;
          });
          const told = await group.told<Delivered>();
          expect(told.get(victim)?.length ?? 0).toBeLessThan(said.size);
          expect(duplicates(told)).toEqual([]);
          expect(created(told, said)).toEqual([]);
          if (isFifo) expect(outOfFifo(told)).toEqual([]);
          if (isTotal) expect(outOfTotalOrder(told)).toEqual([]);
        });
      }
    });
  }
});
