/** The model of the controller's pacing of transfers. */

import type { TransferProgress } from '@troupe/dht';
import { type NodeId, nodeId } from '@troupe/protocol';
import { type RebalanceProgress, Rebalancer } from '../../../packages/protocols/dht/src/service/rebalancer.ts';
import type { Trial } from './trial.ts';

const MEMBERS = [...'abc'].map(nodeId);
const CHUNK_BYTES = 100;

/** A clock that only the model advances, so that it knows which timers are set. */
class ManualClock {
  readonly timers = new Map<() => void, number>();
  #now = 0;
  readonly now = (): number => this.#now;
  readonly sleep = (delay: number): Promise<void> => new Promise((resolve) => this.after(delay, resolve));

  after(delay: number, fire: () => void): () => void {
    this.timers.set(fire, this.#now + delay);
    return () => void this.timers.delete(fire);
  }

  /** Fires the earliest timers. */
  advance(): void {
    if (this.timers.size > 0) this.#now = Math.min(...this.timers.values());
    for (const [fire, at] of [...this.timers]) if (at === this.#now && this.timers.delete(fire)) fire();
  }
}

/** Transfers use their concurrency and their rate without exceeding them, and end with their transition. */
export async function rebalancer(trial: Trial): Promise<void> {
  const throttle = {
    concurrency: 1 + trial.choose(3),
    bytesPerSecond: trial.pick([Infinity, (1_000 * CHUNK_BYTES) / 8]),
  };
  const [clock, asks] = [new ManualClock(), new Map<NodeId, PromiseWithResolvers<TransferProgress>>()];
  const transfers = new Map<NodeId, TransferProgress>();
  let [epoch, isOver, reported] = [0, true, undefined as RebalanceProgress | undefined];
  /** When each chunk so far is within the rate. */
  const paidAt = [0];
  const isIncomplete = (id: NodeId): boolean => (transfers.get(id)?.done ?? 0) < (transfers.get(id)?.total ?? 0);
  const ask = (id: NodeId) => {
    trial.expect('a chunk is requested when it is needed', isIncomplete(id) && !asks.has(id), true);
    trial.expect('the concurrency is kept', asks.size < throttle.concurrency, true);
    trial.expect('the rate is kept', clock.now() >= (paidAt.at(-throttle.concurrency) ?? 0), true);
    return asks.set(id, Promise.withResolvers()).get(id)?.promise;
  };
  const subject = new Rebalancer(clock as never, { ask } as never, { throttle, core: { timeoutTicks: 1 } } as never);
  subject.listeners.add((progress) => (reported = progress));
  const progressOf = (done: number, total: number, at = epoch): TransferProgress => ({
    kind: 'transfer',
    epoch: at,
    done,
    total,
    keys: 2 * done,
    bytes: CHUNK_BYTES * done,
  });
  /** A member reports its transfer when it adopts the ring, and after each restart. */
  const announce = (id: NodeId): void => {
    const progress = progressOf(0, trial.choose(5), epoch - Number(trial.oneIn(6)));
    if (progress.total > 0 && progress.epoch === epoch && !isOver) transfers.set(id, progress);
    subject.report(id, progress);
  };
  const answer = (id: NodeId): void => {
    const [pending, { done = 0, total = 0 } = {}] = [asks.get(id), transfers.get(id)];
    if (!asks.delete(id)) return;
    if (isIncomplete(id) && !trial.oneIn(5)) {
      transfers.set(id, progressOf(done + 1, total));
      paidAt.push(Math.max(clock.now(), ...paidAt) + (1_000 * CHUNK_BYTES) / throttle.bytesPerSecond);
      return pending?.resolve(progressOf(done + 1, total));
    }
    if (trial.oneIn(3)) pending?.reject(new Error('No answer.'));
    else pending?.resolve(trial.pick([progressOf(0, 0), progressOf(0, 3, epoch - 1)]));
  };
  const change = (): void => {
    isOver = !isOver && trial.oneIn(2);
    if (isOver) {
      for (const [id, progress] of transfers) transfers.set(id, { ...progress, done: progress.total });
      return subject.finish();
    }
    transfers.clear();
    subject.begin(++epoch);
    for (const id of MEMBERS) announce(id);
  };
  for (let step = 0; step < 120; step++) {
    if (step === 0 || trial.oneIn(isOver ? 5 : 25)) change();
    else if (trial.oneIn(10)) announce(trial.pick(MEMBERS));
    else if (asks.size === 0 || trial.oneIn(3)) clock.advance();
    else answer(trial.pick([...asks.keys()]));
    await trial.world.sleep(0);
    const sum = (field: 'done' | 'total' | 'keys' | 'bytes') =>
      transfers.values().reduce((all, each) => all + each[field], 0);
    const expected = { epoch, done: sum('done'), total: sum('total'), keys: sum('keys'), bytes: sum('bytes') };
    trial.expect('the progress', [subject.progress, transfers.size > 0 ? reported : expected], [expected, expected]);
    if (clock.timers.size === 0)
      trial.expect(
        'the requests in flight',
        asks.size,
        Math.min(throttle.concurrency, MEMBERS.filter((id) => isIncomplete(id) || asks.has(id)).length),
      );
  }
  subject.stop();
  transfers.clear();
  for (const id of MEMBERS) answer(id);
  for (const _ of MEMBERS) await trial.world.sleep(0).then(() => clock.advance());
}
