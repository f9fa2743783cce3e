/** The checks of `stack` and `standalone` must be able to fail. Each test runs a real service, and changes the results that its clients see. */
import { RandomChooser, runProcesses } from '@troupe/sim';
import { expect, it } from 'vitest';
import { stackOf } from './stack.ts';
import { standaloneOf } from './standalone.ts';
import type { Result, Workload } from './workload.ts';
import { WORKLOADS } from './workloads/index.ts';

type Change = (name: string, result: Result<unknown>) => Result<unknown>;

/** Returns the property that is violated when the clients of a service receive changed results. */
async function violatedBy(service: string, change: Change): Promise<string | undefined> {
  const workload = WORKLOADS.find(({ name }) => name === service) as Workload;
  const misled: Workload = {
    ...workload,
    operate(client, history) {
      const call: typeof client.call = async (name, ...rest) => change(name, await client.call(name, ...rest));
      const get = (_: unknown, key: string) => {
        const value = key === 'call' ? call : Reflect.get(client, key);
        return typeof value === 'function' ? value.bind(client) : value;
      };
      return workload.operate(new Proxy<typeof client>(client, { get }), history);
    },
  };
  const simulation = { ...stackOf([misled]), faults: false, safetyTicks: 0 } as const;
  return (await runProcesses(simulation, new RandomChooser(1))).violation?.property;
}

/** Reports that an operation had no effect, although it succeeded. */
const denying =
  (denied: string): Change =>
  (name, result) =>
    name === denied ? { type: 'fail', code: 'TEST', message: 'no effect' } : result;

const repeatingTokens: Change = (name, result) => (name === 'acquire' ? { type: 'ok', value: 1 } : result);

it.each([
  ['raft', denying('put'), 'the store is linearizable'],
  ['entity', denying('add'), 'calls with request ids are linearizable'],
  ['saga', denying('begin'), 'an acknowledged start or outcome is final'],
  ['workflow', denying('begin'), 'a start without effect begins no run'],
  ['commit', denying('run'), 'a reported outcome is final'],
  ['transaction', denying('transact'), 'transactions are strictly serializable'],
  ['dht', denying('put'), 'strong keys are linearizable'],
  ['cache', denying('set'), 'calls are linearizable, except that entries may be lost'],
  ['membership', denying('update'), 'a view shows only metadata that its member has set'],
  ['queue', denying('publish'), 'each subscription gets every acknowledged message.*'],
  ['own service', denying('put'), 'each member is linearizable'],
  ['lock', repeatingTokens, 'a lock has one holder at a time|fencing tokens increase'],
] as const)('detects wrong results of %s', { timeout: 120_000 }, async (service, change, property) => {
  expect(await violatedBy(service, change)).toMatch(new RegExp(`^${service}: (${property})$`));
});

it('detects a service that waits behind a stalled consumer', { timeout: 120_000 }, async () => {
  const workload = WORKLOADS.find(({ name }) => name === 'stalled consumer') as Workload;
  const withoutFlowControl: Workload = {
    ...workload,
    start(system, placement, settings) {
      // Without access to its backlog, the main node cannot pause its messages to one actor.
      Reflect.deleteProperty(Reflect.get(system, 'kernel').host.transport, 'backlogOf');
      return workload.start(system, { ...placement, node: 'main' }, settings);
    },
  };
  const stack = stackOf([withoutFlowControl]);
  // During an operator's restarts, the failing calls would violate another property first.
  const run: typeof stack.run = (world) => {
    const value = (label: string, count: number) =>
      ['planned', 'mistake', 'member loss'].includes(label) ? 0 : world.choose(label, count);
    return stack.run(Object.create(world, { choose: { value } }));
  };
  const simulation = { ...stack, run, faults: false, safetyTicks: 0 } as const;
  const { violation } = await runProcesses(simulation, new RandomChooser(1));
  expect(violation?.property).toBe('stalled consumer: every process commits while its producers are paused');
});

it.each(['raft', 'entity', 'dht', 'own service'])('detects a restore of %s that starts empty', async (service) => {
  const workload = WORKLOADS.find(({ name }) => name === service) as Workload;
  const forgetful: Workload = {
    ...workload,
    start: (system, { storage: { restore: _restore, ...storage }, ...placement }, settings) =>
      workload.start(system, { ...placement, storage }, settings),
  };
  const simulation = { ...standaloneOf([forgetful]), faults: false } as const;
  let violated: string | undefined;
  for (let seed = 0; seed < 40 && violated === undefined; seed++)
    violated = (await runProcesses(simulation, new RandomChooser(seed))).violation?.property;
  expect(violated).toMatch(new RegExp(`^${service}: |makes progress|shows one moment`));
});
