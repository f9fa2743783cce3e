/**
 * Injects random faults into the processes until the fault-free phase begins. The enabled kinds are fixed at the start
 * of the run. The time, target and duration of each fault are chosen as the run proceeds.
 */
import type { NodeId } from '@troupe/protocol';
import type { NodeSupervision } from '../actors/nodes/node-supervision.ts';
import type { SimHost } from '../actors/nodes/sim-host.ts';
import { DELAY } from '../choices/priority-chooser.ts';
import { SWARM } from '../swarm.ts';
import { FaultAct, FaultDraw, FaultEnd } from '../world/acts.ts';
import { drawDeviation } from '../world/node-clock.ts';
import type { World } from '../world/world.ts';
import type { Environment } from './environment.ts';
import type { FaultLimits } from './fault-limits.ts';
import { type FileCallFault, Interruption } from './interruption.ts';
import type { SimProcess } from './sim-process.ts';

/** The minimum time between two faults, in ticks. */
const GAP_MIN = 50;
/** The odds against an interruption of the first file change. They grow, so a process that writes often makes progress. */
const INTERRUPTION_ODDS = 10;

type Downtime = 'kill' | 'power loss' | 'stop' | 'upgrade';
type NetworkFault = 'partition' | 'cut off' | 'slow link' | 'broker';
type Fault = Downtime | NetworkFault | 'outage' | 'pause' | 'thread crash' | 'clock jump';
type Upgrades = Readonly<Record<string, SimProcess['main'] | undefined>>;

const COUNTED_BY_BROKER: ReadonlySet<Fault> = new Set(['partition', 'cut off', 'slow link']);

const isRunning = ({ status }: SimProcess): boolean => status === 'up' || status === 'starting';

export class RandomFaults {
  /** How often each kind of fault occurred. */
  readonly counts: Record<string, number> = {};
  /** The number of faults so far that fell inside a file call. */
  interruptions = 0;
  /** In a control run, the number of the last such fault. It waits until its call has made its changes. */
  lateInterruption = Number.POSITIVE_INFINITY;
  private readonly environment: Environment;
  private readonly world: World;
  private readonly processes: readonly SimProcess[];
  private readonly limits: FaultLimits;
  private readonly kinds: readonly Fault[];
  private readonly downMax: number;
  /** The `main` to which each process can be switched. */
  private readonly versions = new Map<SimProcess, SimProcess['main']>();
  /** One function per active fault, which ends that fault. */
  private readonly active = new Set<() => void>();
  private readonly interruptionOdds = new Map<string, number>();
  /** Half of the runs have no interruptions, so they reach a verdict whatever the application catches. */
  private hasInterruptions: boolean | undefined = undefined;

  constructor(environment: Environment, processes: readonly SimProcess[], limits: FaultLimits, upgrades: Upgrades) {
    this.environment = environment;
    this.world = environment.world;
    this.processes = processes;
    this.limits = limits;
    for (const process of processes) {
      const main = upgrades[process.name];
      if (main !== undefined) this.versions.set(process, main);
    }
    const { crashes, kills, powerLoss, stops, pauses, threadCrashes } = limits.processes;
    const { disconnects, restarts, jetStreamOutages, jetStreamWipes } = limits.broker;
    this.downMax = crashes(processes.length);
    const mayStop = this.downMax > 0;
    const allowed: Readonly<Record<Fault, boolean>> = {
      kill: mayStop && kills,
      'power loss': mayStop && powerLoss,
      outage: powerLoss && processes.length > 1 && this.downMax === processes.length,
      stop: mayStop && stops,
      upgrade: mayStop && this.versions.size > 0,
      pause: pauses,
      'thread crash': threadCrashes,
      'clock jump': limits.clocks.jumpMax > 0,
      partition: limits.network.partitions && processes.length > 1,
      'cut off': limits.network.partitions,
      'slow link': limits.network.slowMax > 0,
      broker: disconnects || restarts || jetStreamOutages || jetStreamWipes,
    };
    const isOn = (kind: Fault): boolean => allowed[kind] && this.world.choose(`${SWARM}${kind}`, 2) === 1;
    this.kinds = (Object.keys(allowed) as Fault[]).filter(isOn);
  }

  start(): void {
    if (this.kinds.length > 0) this.next();
  }

  /** Ends all active faults. */
  heal(): void {
    for (const end of [...this.active]) end();
  }

  /** Decides whether a kill or a power loss falls inside the running event. A schedule without this choice has none. */
  drawInterruption(name: string): FileCallFault | undefined {
    const kinds = this.kinds.filter((kind) => kind === 'kill' || kind === 'power loss');
    const process = this.processes.find((it) => it.name === name) as SimProcess;
    const othersDown = this.processes.filter((it) => it !== process && !isRunning(it)).length;
    if (this.environment.isHealed || kinds.length === 0 || othersDown >= this.downMax) return undefined;
    this.hasInterruptions ??= this.world.choose('faults in file calls', 2) === 1;
    if (!this.hasInterruptions) return undefined;
    const odds = this.interruptionOdds.get(name) ?? INTERRUPTION_ODDS;
    this.interruptionOdds.set(name, odds + 1);
    const kind = kinds[this.world.choose('fault in a file call', odds * kinds.length) - 1];
    if (kind === undefined || this.interruptions === this.lateInterruption) return undefined;
    const inject = (): void => {
      this.counts[kind] = (this.counts[kind] ?? 0) + 1;
      this.takeDown(kind, process);
      this.environment.interruption = new Interruption(this.environment.observed);
    };
    return { inject, isLate: ++this.interruptions === this.lateInterruption };
  }

  private next(): void {
    const gap = GAP_MIN + this.world.choose(`${DELAY}fault`, Math.max(1, this.limits.processes.gapMax - GAP_MIN + 1));
    const draw = (): void => {
      if (this.environment.isHealed) return;
      this.next();
      const kind = this.kinds[this.world.choose('fault kind', this.kinds.length + 1) - 1];
      if (kind !== undefined) this.draw(kind);
    };
    this.world.at(this.world.now + gap, new FaultDraw(draw));
  }

  private draw(kind: Fault): void {
    const { processes, world, limits } = this;
    const { broker, partitions } = this.environment;
    const running = processes.filter(isRunning);
    switch (kind) {
      case 'broker':
        return broker.injectFault(limits.processes.lengthMax + 1);
      case 'partition': {
        const side = processes.filter(() => world.choose('side', 2) === 1).map(({ name }) => name);
        if (side.length === 0) return;
        const begin = (): void => this.endLater('the partition ends', undefined, partitions.begin(side));
        return this.inject(kind, undefined, begin, `partition: ${side.join(', ')} reach only each other`);
      }
      case 'cut off':
        return this.injectIntoOne(kind, processes, (process) => {
          this.endLater('no longer cut off', process, partitions.cut(process.name));
        });
      case 'slow link':
        return this.injectIntoOne(kind, processes, (process) => {
          partitions.slow(process.name, 1 + world.choose('slow by', limits.network.slowMax));
          this.endLater('no longer slow', process, () => partitions.slow(process.name, 0));
        });
      case 'outage':
        return this.inject(kind, undefined, () => {
          for (const process of running) this.takeDown('power loss', process);
        });
      case 'pause':
        return this.injectIntoOne(kind, running, (process) => {
          const resume = process.current?.pause();
          if (resume !== undefined) this.endLater('resume', process, resume);
        });
      case 'clock jump':
        return this.injectIntoOne(kind, processes, (process) => {
          process.wallShift += drawDeviation(world, 'clock jumps by', limits.clocks.jumpMax);
        });
      case 'thread crash':
        return this.crashThread(running);
      default: {
        // A process that is already stopping can be killed without exceeding the limit.
        const stopping =
          kind === 'stop' || kind === 'upgrade' ? [] : processes.filter((it) => it.status === 'stopping');
        const others = processes.length - running.length < this.downMax ? running : [];
        const targets = [...others, ...stopping].filter((process) => kind !== 'upgrade' || this.versions.has(process));
        this.injectIntoOne(kind, targets, (process) => this.takeDown(kind, process));
      }
    }
  }

  private takeDown(kind: Downtime, process: SimProcess): void {
    const next = this.versions.get(process);
    if (kind === 'upgrade' && next !== undefined) {
      if (this.limits.processes.rollbacks) this.versions.set(process, process.main);
      else this.versions.delete(process);
      process.main = next;
    }
    process.hold('fault');
    if (kind === 'stop' || kind === 'upgrade') process.current?.stop();
    else process.kill(kind === 'power loss');
    this.endLater('may start', process, () => process.release('fault'));
  }

  /** Crashes only threads that have restarts left, because a thread that stays down would outlast the faults. */
  private crashThread(running: readonly SimProcess[]): void {
    const threads = running
      .flatMap(({ current }) => [...(current?.systems.values() ?? [])])
      .flatMap((supervision) => supervision.hosts.map((host): [NodeSupervision, SimHost] => [supervision, host]))
      .filter(([supervision, { index, life }]) => index > 0 && life <= supervision.restartsMax(index));
    if (threads.length === 0) return;
    const [supervision, host] = threads[this.world.choose('fault thread', threads.length)] as [
      NodeSupervision,
      SimHost,
    ];
    this.inject('thread crash', host.label as NodeId, () => supervision.crash(host.index, 'a fault of the simulation'));
  }

  private injectIntoOne(kind: Fault, targets: readonly SimProcess[], act: (process: SimProcess) => void): void {
    if (targets.length === 0) return;
    const process = targets[this.world.choose('fault process', targets.length)] as SimProcess;
    this.inject(kind, process.label, () => act(process));
  }

  /** The fault is an event of its own, so that the shrinker can remove it. */
  private inject(kind: Fault, node: NodeId | undefined, act: () => void, text: string = kind): void {
    const happen = (): void => {
      if (this.environment.isHealed) return;
      if (!COUNTED_BY_BROKER.has(kind)) this.counts[kind] = (this.counts[kind] ?? 0) + 1;
      act();
    };
    this.world.at(this.world.now, new FaultAct(text, node, happen));
  }

  /** Runs `end` once: after a chosen duration, or when the fault-free phase begins if that is earlier. */
  private endLater(text: string, process: SimProcess | undefined, end: () => void): void {
    const once = (): void => {
      if (this.active.delete(once)) end();
    };
    this.active.add(once);
    const { lengthMax } = this.limits.processes;
    const drawn = this.world.choose(`${DELAY}fault lasts`, lengthMax + 1);
    // Most faults are short. A few outlast the cluster's timeouts.
    const ticks = 1 + Math.floor(drawn ** 3 / Math.max(1, lengthMax) ** 2);
    this.world.at(this.world.now + ticks, new FaultEnd(text, process?.label, once));
  }
}
