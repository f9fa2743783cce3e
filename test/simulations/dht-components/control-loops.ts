/** The models of the controller's loops, which pace transfers, reconcile voters and fetch missed writes. */

import type { TransferProgress } from '@troupe/dht';
import { type NodeId, nodeId } from '@troupe/protocol';
import { CatchUp } from '../../../packages/dht/src/service/catch-up.ts';
import { type RebalanceProgress, Rebalancer } from '../../../packages/dht/src/service/rebalancer.ts';
import { ReconcileLoop } from '../../../packages/dht/src/service/reconcile-loop.ts';
import type { Trial } from './trial.ts';

const MEMBERS = [...'abc'].map(nodeId);
const CHUNK_BYTES = 100;
const RETRY_TICKS = { transfer: 200, reconcile: 500, repair: 500 };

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

  get delays(): number[] {
    return [...this.timers.values()].map((at) => at - this.#now);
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
  const [transfers, retryAt] = [new Map<NodeId, TransferProgress>(), new Map<NodeId, number>()];
  let [epoch, isOver, reported] = [0, true, undefined as RebalanceProgress | undefined];
  /** When each chunk so far is within the rate. */
  const paidAt = [0];
  const isIncomplete = (id: NodeId): boolean => (transfers.get(id)?.done ?? 0) < (transfers.get(id)?.total ?? 0);
  const ask = (id: NodeId) => {
    trial.expect('a chunk is requested when it is needed', isIncomplete(id) && !asks.has(id), true);
    trial.expect('the concurrency is kept', asks.size < throttle.concurrency, true);
    trial.expect('the rate is kept', clock.now() >= (paidAt.at(-throttle.concurrency) ?? 0), true);
    trial.expect('a retry waits', clock.now() >= (retryAt.get(id) ?? 0), true);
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
    retryAt.set(id, clock.now() + RETRY_TICKS.transfer);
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
    if (clock.now() >= Math.max(...paidAt, ...retryAt.values()))
      trial.expect(
        'the requests in flight',
        asks.size,
        Math.min(throttle.concurrency, MEMBERS.filter((id) => isIncomplete(id) || asks.has(id)).length),
      );
    trial.expect(
      'a pause without a reason',
      clock.timers.values().some((at) => at > Math.max(...paidAt, ...retryAt.values())),
      false,
    );
  }
  subject.stop();
  transfers.clear();
  for (const id of MEMBERS) answer(id);
  for (const _ of MEMBERS) await trial.world.sleep(0).then(() => clock.advance());
}

/** Reconciliations never overlap, requests during one cause one more, and an unhealthy result is retried. */
export async function reconcileLoop(trial: Trial): Promise<void> {
  const [clock, running] = [new ManualClock(), [] as ((isHealthy: boolean) => void)[]];
  const loop = new ReconcileLoop(clock as never, () => new Promise((resolve) => running.push(resolve)));
  let [owed, retries, isStopped] = [0, false, false];
  for (let step = 0; step < 40; step++) {
    const operation = step === 32 ? 'stop' : trial.pick(['request', 'healthy', 'unhealthy', 'wait']);
    if (operation === 'stop') {
      loop.stop();
      [isStopped, owed] = [true, Math.min(1, owed)];
    } else if (operation === 'request') {
      loop.request();
      if (!isStopped) owed = Math.min(2, owed + 1);
    } else if (operation === 'wait') {
      clock.advance();
      if (retries) owed = 1;
    } else if (owed > 0) {
      running.pop()?.(operation === 'healthy');
      [owed, retries] = [owed - 1, operation === 'unhealthy'];
    }
    retries &&= owed === 0 && !isStopped;
    const isIdle = await Promise.race([loop.idle.then(() => true), trial.world.sleep(0).then(() => false)]);
    trial.expect(
      'the loop',
      [running.length, isIdle, clock.delays],
      [Math.min(1, owed), owed === 0, retries ? [RETRY_TICKS.reconcile] : []],
    );
  }
}

/** A member has caught up when it has compared itself with each peer once, or has suspected that peer. */
export async function catchUp(trial: Trial): Promise<void> {
  const clock = new ManualClock();
  let [left, repairs, unreachable] = [[] as NodeId[], 0, [] as NodeId[]];
  const ask = async (_: NodeId, { kind }: { kind: string }) => {
    if (kind === 'repair') repairs++;
    if (trial.oneIn(6)) throw new Error('No answer.');
    if (kind === 'repair') return { unreachable: (unreachable = MEMBERS.filter(() => trial.oneIn(2))) };
    const suspected = MEMBERS.filter(() => trial.oneIn(4));
    left = left.filter((peer) => unreachable.includes(peer) && !suspected.includes(peer));
    return { suspected };
  };
  const subject = new CatchUp(clock as never, { ask } as never);
  for (let round = 0; round < 8; round++) {
    for (left = MEMBERS; left.length > 0; repairs = 0) {
      subject.begin('self');
      const stops = trial.oneIn(6);
      if (stops) subject.end('self');
      clock.advance();
      await trial.world.sleep(0);
      if (stops) left = [];
      trial.expect(
        'the catch-up',
        [repairs, subject.has('self'), clock.delays],
        [1, left.length > 0, left.length > 0 ? [RETRY_TICKS.repair] : []],
      );
    }
  }
}
