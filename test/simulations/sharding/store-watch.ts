/** A store answers, fails or hangs. The watch must report a loss after three to four seconds, and probe only for a reason. */
import { StoreWatch } from '../../../packages/entity/src/sharding/store-watch.ts';
import type { OpenEntityStore } from '../../../packages/entity/src/store/entity-store.ts';
import type { Bench } from './bench.ts';

const PERIOD = 500;
const LOST_AFTER = 3_000;

export async function watchStore(bench: Bench): Promise<void> {
  let outage: { readonly hangs: boolean; readonly end: PromiseWithResolvers<void> } | undefined;
  let [probes, probing, changes, wasLost, isStopped] = [0, 0, 0, false, false];
  async function request(ticks: number): Promise<never[]> {
    if (outage === undefined) return await bench.sleep(ticks).then(() => []);
    if (outage.hangs) await outage.end.promise;
    throw new Error('The store is down.');
  }
  function claim(): Promise<never[]> {
    probes++;
    bench.expect('the probes in flight', ++probing, 1);
    return request(0).finally(() => probing--);
  }
  const store = { claim, load: () => request(PERIOD - 50) } as unknown as OpenEntityStore;
  const watch = new StoreWatch(bench.kernel(), store, () => changes++);
  const call = (): void => void store.load([]).catch(() => {});
  function expectLost(isLost: boolean): void {
    bench.expect('the state and its reported changes', [watch.isLost, changes], [isLost, Number(isLost !== wasLost)]);
    [wasLost, changes] = [isLost, 0];
  }
  async function use(): Promise<void> {
    probes = 0;
    for (let count = bench.pick('calls', [1, 3, 12]); count > 0; count--) {
      call();
      await bench.advance(bench.pick('gap', [100, 300, 470]));
    }
    await bench.advance(2 * PERIOD);
    bench.expect('the probes of a store that answers', probes, 0);
  }
  async function interrupt(): Promise<void> {
    outage = { hangs: bench.oneIn(2, 'hangs'), end: Promise.withResolvers() };
    const isBusy = bench.oneIn(2, 'busy');
    const lostAfter = LOST_AFTER + (outage.hangs ? 2 : 1) * PERIOD;
    const length = bench.pick('length', [PERIOD, lostAfter - 2 * PERIOD, lostAfter, 2 * lostAfter]);
    for (let time = PERIOD; time <= length; time += PERIOD) {
      if (isBusy || time === PERIOD) call();
      await bench.advance(PERIOD);
      expectLost(!isStopped && time >= lostAfter);
    }
    outage = void outage.end.resolve();
    await bench.advance(2 * PERIOD);
  }
  function verify(): void {
    expectLost(false);
    bench.expect('the timers of an idle watch', bench.timers.size, 0);
    bench.expect('a method that the store lacks', store.loadFirst, undefined);
  }
  await bench.perform(8, { use, interrupt }, verify);
  call();
  watch.stop();
  isStopped = true;
  await bench.advance(PERIOD - 1).then(verify);
  await bench.perform(1, { interrupt }, verify);
}
