/** Drives a receiver's marks directly, with more senders, stores and sequence numbers than a simulated cluster has. */
import {
  type Delivery,
  type Extras,
  Marks,
  NAMESPACES,
  qualified,
  type Sequence,
  senderOf,
  shardOfId,
  unpack,
} from '@troupe/entity/internal';
import type { Harness, Workload } from './harness.ts';

interface Sender {
  readonly from: string;
  readonly store: string;
  /** The name of its mark, and the number of its floor within its store. */
  readonly name: string;
  readonly floor: number;
}

const NUMBERS = [1, 2, 127, 128, 129, 2 ** 16 - 1, 2 ** 16, 2 ** 32 - 1, 2 ** 32, 2 ** 40];
const BYTES_MAX = 2 ** 20;
const FLOORS_PER_STORE = 768;
const isAfter = (a: Sequence, b: Sequence = [0, 0]): boolean => a[0] > b[0] || (a[0] === b[0] && a[1] > b[1]);

export class ReceiverMarks implements Workload {
  readonly steps: number = 300;
  readonly operations: Workload['operations'] = {
    deliver: [16, () => this.#deliver()],
    prune: [2, () => this.#prune()],
    reload: [1, () => this.#reload()],
  };
  readonly #harness: Harness;
  readonly #senders: Sender[] = [];
  readonly #step: number;
  #actual = new Marks({});
  /** Least recently used first. */
  #marks = new Map<Sender, Sequence>();
  readonly #floors = new Map<string, Sequence>();
  #pruneAt: number;

  constructor(harness: Harness) {
    this.#harness = harness;
    this.#step = harness.tiny('marks.pruningStep') ?? 96;
    this.#pruneAt = Math.floor((4 * this.#step) / 3);
    for (let key = 0; this.#senders.length < 16; key++) {
      const namespace = key % NAMESPACES.length;
      const type = qualified(NAMESPACES[namespace] as 'entity', 'T');
      const [from, store] = [`${type}/${key}@\u00e9`, ['', '', 'x', 'y'][this.#senders.length % 4] as string];
      const name = from.replace(type, store ? `${type}@${store}` : type);
      if (shardOfId(from) === 7) this.#senders.push({ from, store, name, floor: 7 + 256 * namespace });
    }
  }

  verify(): void {
    const { run } = this.#harness;
    const { marks = [], floors = [] } = this.#stored();
    const expected = new Map([...this.#marks].map(([{ name }, sequence]) => [name, sequence]));
    run.expect('the marks', new Map(marks.map(([name, ...sequence]) => [name, sequence])), expected);
    run.expect(
      'the floors',
      floors
        .map(
          ([number, ...sequence]) =>
            `${number >= FLOORS_PER_STORE ? '@' : ''} ${number % FLOORS_PER_STORE} ${sequence}`,
        )
        .sort(),
      [...this.#floors].map(([name, sequence]) => `${name.replace(/^\w/, '@')} ${sequence}`).sort(),
    );
    run.expect('whether to prune', this.#actual.shouldPrune, this.#marks.size >= this.#pruneAt);
  }

  /** Senders come and go in many stores. The marks and the floors stay bounded, and this store's floors are kept. */
  async finish(): Promise<void> {
    const [{ run }, marks] = [this.#harness, this.#actual];
    const ownFloors = (): unknown => this.#stored().floors?.filter(([number]) => number < FLOORS_PER_STORE);
    await marks.prune(async (ids) => ids, 0);
    const [before, length] = [ownFloors(), run.pick('length of a name', [80, 150])];
    for (let round = 0; round < 2; round++) {
      const capacity = Math.ceil(BYTES_MAX / (16 + 3 * length));
      for (let count = 0; count <= capacity; count++) {
        const name = `T@${run.nextId()}/`.padEnd(length);
        if (marks.check(name, { sequence: [1, run.nextId()] as Sequence } as Delivery) === undefined)
          marks.set(name, [1, 1]);
      }
      await marks.prune(async () => [], capacity);
      run.expect('the marks of a crowd, and whether to prune', [marks.size, marks.shouldPrune], [capacity, true]);
      await marks.prune(async (ids) => ids, 0);
    }
    run.expect('the floors', [this.#stored().floors?.length, ownFloors()], [4 * FLOORS_PER_STORE, before]);
  }

  #stored(): Extras {
    const extras = { marks: unpack(this.#actual.encoded) } as Extras;
    this.#actual.writeFloorsTo(extras);
    return extras;
  }

  #deliver(): void {
    const { run } = this.#harness;
    const sender = run.pick('sender', this.#senders);
    const [mark, floor] = [this.#marks.get(sender), this.#floors.get(`${sender.store} ${sender.floor}`)];
    const [epoch, serial] = mark ?? floor ?? [1, 1];
    const near = (): Sequence =>
      run.pick<Sequence>('sequence', [
        [epoch, serial],
        [epoch, serial + 1],
        [epoch, run.pick('serial', NUMBERS)],
        [NUMBERS.find((each) => each > epoch) ?? 1, run.pick('serial', [1, serial])],
      ]);
    const [sequence, previous] = [near(), run.oneIn(3, 'predecessor') ? near() : undefined];
    const delivery = { from: sender.from, store: sender.store, sequence, previous } as Delivery;
    const isStale = mark === undefined && !isAfter(sequence, floor);
    const expected = !isAfter(sequence, mark)
      ? 'accepted'
      : previous && isAfter(previous, mark)
        ? 'retry'
        : isStale
          ? 'stale'
          : undefined;
    run.expect('the receipt', this.#actual.check(senderOf(delivery), delivery), expected);
    if (expected !== undefined) return;
    this.#actual.set(senderOf(delivery), sequence);
    this.#marks.delete(sender);
    this.#marks.set(sender, sequence);
  }

  /** Deliveries continue while the senders' outboxes are read. */
  async #prune(): Promise<void> {
    const { run } = this.#harness;
    const kept = run.choose('kept marks', 4);
    const oldest = [...this.#marks].slice(0, Math.max(0, this.#marks.size - kept));
    const done = oldest.filter(() => run.oneIn(2, 'sender is done'));
    await this.#actual.prune(async (ids) => {
      run.expect('the senders to check', [ids, this.#actual.shouldPrune], [oldest.map(([{ from }]) => from), false]);
      run.several(6, () => this.#deliver());
      return done.map(([{ from }]) => from);
    }, kept);
    for (const [sender, mark] of done) {
      if (this.#marks.get(sender) !== mark) continue;
      const floor = `${sender.store} ${sender.floor}`;
      this.#marks.delete(sender);
      if (isAfter(mark, this.#floors.get(floor))) this.#floors.set(floor, mark);
    }
    this.#pruneAt = this.#marks.size + this.#step;
  }

  #reload(): void {
    const stored = this.#stored();
    const order = stored.marks?.map(([name]) => name) ?? [];
    this.#actual = new Marks(stored);
    this.#marks = new Map([...this.#marks].sort(([a], [b]) => order.indexOf(a.name) - order.indexOf(b.name)));
    this.#pruneAt = Math.floor((4 * this.#step) / 3);
  }
}
