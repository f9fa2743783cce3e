/** The `world` that a scenario receives. It validates its arguments, because a mistake would otherwise pass silently. */
import { PROGRAM } from '../actors/nodes/cluster.ts';
import type { SimHost } from '../actors/nodes/sim-host.ts';
import { checkNames, demand } from '../definition.ts';
import { isCount } from '../is-count.ts';
import { serveOrigin } from '../node/outside-service.ts';
import type { VirtualNode } from '../node/virtual-node.ts';
import { InternalAct } from '../world/acts.ts';
import { callProcess, fetchAsClient } from './client-call.ts';
import { runningIncarnation } from './incarnation.ts';
import type { ProcessWorld } from './process-simulation.ts';
import type { SimProcess } from './sim-process.ts';

export function scenarioWorld(
  node: VirtualNode,
  processes: readonly SimProcess[],
  heal: () => void,
): ProcessWorld<Record<string, unknown>, unknown> {
  const { environment, clients } = node;
  const { world, broker, partitions } = environment;
  const names = processes.map(({ name }) => name);

  /** Returns the thread on which the calling code continues, so that it pauses and ends with its process. */
  function here(): SimHost {
    const host = runningIncarnation(environment.loop)?.main ?? node.running?.host ?? clients;
    host.cluster.mustBeWithin(host);
    return host;
  }

  function named(name: string): SimProcess {
    demand(names.includes(name), `the name of a process (${names.join(', ')})`, name);
    return processes[names.indexOf(name)] as SimProcess;
  }

  function waitFor(label: string, listen: (done: () => void) => void): Promise<void> {
    const host = here();
    return new Promise((resolve) => listen(() => void host.cluster.plan(host, world.now, label, resolve)));
  }

  function endAfter(ticks: number, end: () => void): void {
    world.at(world.now + ticks, new InternalAct('end of a requested fault', undefined, end));
  }

  function whenUp(name: string): Promise<void> {
    const process = named(name);
    return waitFor(`${name} is up`, (done) => process.whenUp(done));
  }

  function start(name: string): Promise<void> {
    named(name).release('scenario');
    return whenUp(name);
  }

  function restart(name: string): Promise<void> {
    named(name).current?.stop();
    return start(name);
  }

  return {
    processes: names,
    get now() {
      return world.now;
    },
    observed: environment.observed,
    get isHealed() {
      return environment.isHealed;
    },
    call(name, request, options = {}) {
      demand(typeof request === 'function', 'the request of a call to be a function', request);
      checkNames('the options of a call', options, { timeout: true, label: true });
      if (options.timeout !== undefined) mustBeTicks(options.timeout);
      return callProcess(here(), named(name), request, options) as Promise<never>;
    },
    fetch: (input, init) => fetchAsClient(here(), input, init),
    serve: (origin, handler) => serveOrigin(node, origin, handler),
    status: (name) => named(name).status,
    whenUp,
    after(ticks, action) {
      const host = here();
      host.cluster.plan(host, world.now + mustBeTicks(ticks), PROGRAM, action);
    },
    sleep: (ticks) => here().sleep(mustBeTicks(ticks)),
    choose: world.checkedChoose,
    pick(label, values) {
      demand(Array.isArray(values) && values.length > 0, 'a non-empty array to pick from', values);
      return values[world.choose(label, values.length)] as never;
    },
    heal,
    completed: () => void world.operations++,
    disk: (name) => named(name).disk.forHost(here()),
    kill(name, options = {}) {
      checkNames('the options of kill', options, { powerLoss: true });
      const process = named(name);
      process.hold('scenario');
      process.kill(options.powerLoss === true);
    },
    stop(name) {
      const process = named(name);
      const { current } = process;
      process.hold('scenario');
      current?.stop();
      return waitFor(`${name} is down`, (done) => (current === undefined ? done() : current.exitListeners.add(done)));
    },
    start,
    restart,
    upgrade(name, main) {
      demand(typeof main === 'function', 'the main of an upgrade to be a function', main);
      named(name).main = main;
      return restart(name);
    },
    pause(name, ticks) {
      mustBeTicks(ticks);
      const resume = named(name).current?.pause();
      if (resume !== undefined) endAfter(ticks, resume);
    },
    partition(side, ticks) {
      demand(Array.isArray(side), 'a list of processes to partition', side);
      mustBeTicks(ticks);
      endAfter(ticks, partitions.begin(side.map((name) => named(name).name)));
    },
    broker: {
      stop: () => broker.stop(),
      start: () => broker.start(),
      disconnect: (name) => broker.disconnect(named(name).name),
      slow: (name, ticks) => broker.slow(named(name).name, mustBeTicks(ticks)),
      setJetStream: (isAvailable) => broker.setJetStream(isAvailable),
      wipeJetStream: () => broker.wipeJetStream(),
    },
  };
}

function mustBeTicks(ticks: number): number {
  demand(isCount(ticks), 'ticks to be a non-negative integer', ticks);
  return ticks;
}
