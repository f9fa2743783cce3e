/** A simulated broker without actors, for tests that use its connections directly. */
import { EventLoop } from '../actors/loop/event-loop.ts';
import type { Chooser } from '../choices/chooser.ts';
import { InternalAct } from '../world/acts.ts';
import { World } from '../world/world.ts';
import type { BrokerFaults } from './broker-faults.ts';
import { type BrokerClient, SimBroker } from './sim-broker.ts';

export interface BrokerWorld {
  readonly world: World;
  readonly broker: SimBroker;
  client(process: string): BrokerClient;
  sleep(ticks: number): Promise<void>;
}

const TICKS_MAX = 600_000;

/** Runs a program in virtual time, and resolves with its result. */
export async function runWithBroker<Result>(
  chooser: Chooser,
  faults: Partial<BrokerFaults>,
  program: (world: BrokerWorld) => Promise<Result>,
): Promise<Result> {
  const world = new World(chooser);
  const broker = new SimBroker(world, faults);
  const plan = (at: number, label: string, run: () => void): void =>
    world.at(at, new InternalAct(label, undefined, run));
  let isOver = false;
  const result = program({
    world,
    broker,
    client: (process) => broker.client({ process, plan }),
    sleep: (ticks) => new Promise((resolve) => plan(world.now + ticks, 'wakes', resolve)),
  });
  const end = (): boolean => (isOver = true);
  result.then(end, end);
  await new EventLoop().run({ step: () => !isOver && world.step(TICKS_MAX), rested() {} });
  if (!isOver) throw new Error(`The program did not finish within ${TICKS_MAX} ticks.`);
  return await result;
}
