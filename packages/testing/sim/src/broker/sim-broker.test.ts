import { BROKER_CASES } from '@troupe/test/broker-cases';
import { describe, expect, it } from 'vitest';
import { type Chooser, defaultChooser } from '../choices/chooser.ts';
import { RandomChooser } from '../choices/random-chooser.ts';
import { World } from '../world/world.ts';
import { type BrokerWorld, runWithBroker } from './broker-world.fixture.ts';
import { SimBroker } from './sim-broker.ts';

const choosers = (seeds: number): Chooser[] => Array.from({ length: seeds }, (_, seed) => new RandomChooser(seed));
const TIMING = { label: '', connectTimeout: 10_000, handshakeTimeout: 1_250, pingInterval: 500, reconnectDelay: 250 };
const STREAM = { name: 'log', subject: 'log', entriesMax: 1, replicas: undefined, timeout: 1_000 };
const upTo = (count: number): number[] => Array.from({ length: count }, (_, index) => index);

/** Connects a publisher in process `a` and a subscriber in process `b`. */
async function pair({ client, sleep }: BrokerWorld) {
  const threadOfB = client('b');
  const [a, b] = [await client('a').connect(TIMING), await threadOfB.connect(TIMING)];
  const received: number[] = [];
  b.subscribe('numbers', (data) => received.push(Buffer.from(data).readUInt16LE()));
  await b.flush(1_000);
  let next = 0;
  /** Publishes the next numbers, one per tick. */
  const publish = async (count: number, bytes = 2): Promise<void> => {
    for (let left = count; left > 0; left--) {
      const data = Buffer.alloc(bytes);
      data.writeUInt16LE(next++);
      a.publish('numbers', data);
      await sleep(1);
    }
  };
  return { a, b, threadOfB, received, publish };
}

/** Publishes 200 numbers with a fault in the middle, and resolves with those that arrive. */
const across = (chooser: Chooser, fault: (world: BrokerWorld, publish: () => Promise<void>) => Promise<void>) =>
  runWithBroker(chooser, {}, async (world) => {
    const { publish, received } = await pair(world);
    await publish(100);
    await fault(world, () => publish(100));
    await world.sleep(5_000);
    return received;
  });

const isSorted = (numbers: readonly number[]): boolean => numbers.every((one, at) => one > (numbers[at - 1] ?? -1));

describe('the simulated broker conforms: it', () => {
  for (const { name, server, run } of BROKER_CASES)
    it(name, async () => {
      for (const chooser of [defaultChooser, ...choosers(10)])
        await runWithBroker(chooser, { smallPayloads: false, ...server }, ({ broker, client, sleep }) =>
          run({
            client,
            sleep,
            stop: async () => broker.stop(),
            start: async () => broker.start(),
            wipe: async () => broker.wipeJetStream(),
            setCut: (isCut) => (isCut ? broker.cut('remote') : broker.heal('remote')),
          }),
        );
    });
});

describe('the simulated broker', () => {
  it('loses and reorders messages around a reconnect, and never duplicates them', async () => {
    const reconnect = ({ broker }: BrokerWorld, publish: () => Promise<void>) => {
      broker.disconnect('a');
      return publish();
    };
    const runs: number[][] = [];
    for (const chooser of choosers(30)) runs.push(await across(chooser, reconnect));
    expect(runs.filter((run) => new Set(run).size !== run.length || !run.includes(199))).toEqual([]);
    expect(runs.some((run) => !isSorted(run))).toBe(true);
    expect(runs.some((run) => !run.includes(99))).toBe(true);
    expect(isSorted(await across(defaultChooser, reconnect))).toBe(true);
  });

  it('loses nothing in a cut that ends before the client notices it', async () => {
    for (const chooser of choosers(5)) {
      const received = await across(chooser, async ({ broker }, publish) => {
        broker.cut('a');
        await publish();
        broker.heal('a');
      });
      expect(received).toEqual(upTo(200));
    }
  });

  it('either holds the messages of a paused subscriber, or drops it as a slow consumer', async () => {
    const isComplete = new Set<boolean>();
    for (const chooser of choosers(20)) {
      const received = await across(chooser, async ({ broker }, publish) => {
        broker.pause('b');
        await publish();
        broker.resume('b');
      });
      isComplete.add(received.length === 200);
    }
    expect(isComplete).toEqual(new Set([true, false]));
  });

  it('delays large messages more than small ones on a slow link', async () => {
    const arrivedAfter150Ticks = (bytes: number) =>
      runWithBroker(defaultChooser, {}, async (world) => {
        const { publish, received } = await pair(world);
        world.broker.slow('a', 100);
        await publish(1, bytes);
        await world.sleep(150);
        return received;
      });
    expect([await arrivedAfter150Ticks(2), await arrivedAfter150Ticks(64 * 1024)]).toEqual([[0], []]);
  });

  it('keeps the minority of a partition from the others and from JetStream', () =>
    runWithBroker(defaultChooser, {}, async (world) => {
      const { a, b, publish, received } = await pair(world);
      world.broker.partition(['a']);
      await publish(1);
      await expect(a.stream(STREAM).last()).rejects.toThrow('timeout');
      expect(await b.stream(STREAM).last()).toBeUndefined();
      world.broker.calm();
      await publish(1);
      await world.sleep(10);
      expect(received).toEqual([1]);
    }));

  it('delivers messages while JetStream is unavailable', () =>
    runWithBroker(defaultChooser, {}, async (world) => {
      const { a, publish, received } = await pair(world);
      world.broker.setJetStream(false);
      await publish(1);
      await expect(a.stream(STREAM).append(0, new Uint8Array())).rejects.toThrow('timeout');
      expect(received).toEqual([0]);
    }));

  it('removes the subscriptions of a thread that has exited', () =>
    runWithBroker(defaultChooser, {}, async (world) => {
      const { a, threadOfB } = await pair(world);
      threadOfB.end();
      await world.sleep(10);
      expect(await a.request('numbers', 2 ** 30, 1)).toEqual([]);
    }));

  it('injects every kind of fault, none if all choices are 0, and the same ones for a seed', async () => {
    const faulty = (chooser: Chooser) =>
      runWithBroker(chooser, {}, async (world) => {
        const { a, publish, received } = await pair(world);
        for (let round = 0; round < 10; round++) {
          world.broker.injectFault(300);
          await publish(10);
          await world.sleep(1_000);
        }
        // All faults have ended by themselves.
        await a.stream(STREAM).last();
        return { counts: world.broker.counts, received, hash: world.world.hash };
      });
    expect(await faulty(defaultChooser)).toMatchObject({ received: upTo(100), counts: expect.toSatisfy(isEmpty) });
    expect(await faulty(new RandomChooser(3))).toEqual(await faulty(new RandomChooser(3)));
    const kinds: string[] = [];
    for (const chooser of choosers(10)) kinds.push(...Object.keys((await faulty(chooser)).counts));
    expect(kinds).toEqual(
      expect.arrayContaining([
        'broker connections broken',
        'broker stopped',
        'JetStream unavailable',
        'JetStream wiped',
      ]),
    );
  });

  it.each([{ maxPayload: 100 }, { delayMax: '7' }, { restarts: 1 }, { restart: true }])('rejects %o', (faults) => {
    expect(() => new SimBroker(new World(defaultChooser), faults as never)).toThrow(Object.keys(faults)[0]);
  });
});

const isEmpty = (counts: object): boolean => Object.keys(counts).length === 0;
