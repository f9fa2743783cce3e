/** The entry point of a simulation worker. Simulations run on a worker so that one that hangs can be terminated. */
import { type MessagePort, parentPort, workerData } from 'node:worker_threads';
import { isTroupeError } from '@troupe/protocol';
import * as Comlink from 'comlink';
import nodeEndpoint from 'comlink/dist/esm/node-adapter.mjs';
import type { ActorExplorationReport } from '../actors/explore-actors.ts';
import type { Chooser } from '../choices/chooser.ts';
import { RecordingChooser } from '../choices/recording-chooser.ts';
import { ReplayingChooser } from '../choices/replaying-chooser.ts';
import type { Span } from '../choices/schedule.ts';
import type { ExplorationReport } from '../explore/report.ts';
import { guardCores } from '../guards/core-code.ts';
import { type RunOutcome, setupFailure, type Violation } from '../outcome.ts';
import { type TracedEvent, Tracer } from '../trace.ts';
import { findMutation, firstDifference, nondeterministic } from './determinism.ts';
import { flushLogs, quietly } from './logs.ts';
import { Pulse, PulsingChooser, setThreadPulse } from './pulse.ts';
import type { ExploreBounds, ExploreWatch, Runnable } from './runnable.ts';
import { type Found, runSeeds, type Tally } from './seeds.ts';
import { shrink } from './shrink.ts';
import { ShrinkBudget } from './shrink-budget.ts';
import { inSmallerWorld } from './smaller-world.ts';
import { chooserOf, type Strategy } from './strategy.ts';

/** @internal */
export interface WorkerSetup {
  /** The URL of a module that implements `Loader`. */
  readonly loader: string;
  /** The argument passed to the module's `load` function. It must be structured-cloneable. */
  readonly argument: unknown;
  /** How each seed is turned into choices. */
  readonly strategy: Strategy;
  readonly pulse: SharedArrayBuffer;
  readonly isCareful: boolean;
}

/** The exports of the module that loads a simulation inside a worker thread. */
export interface Loader {
  /** Loads the simulation. Receives `SandboxOptions.argument`. */
  load(argument: unknown): Promise<Runnable>;
}

/** A failing run after shrinking. */
export interface ShrunkRun {
  /** The failure in the shrunk run. */
  readonly violation: Violation;
  /** The number of events in the fault-free phase. */
  readonly calmEvents: number;
  /** The choices that replay the shrunk run. */
  readonly spans: readonly Span[];
  /** The events of the shrunk run, for drawing a diagram. */
  readonly trace: readonly TracedEvent[];
  /** The number of runs that shrinking took. */
  readonly tries: number;
  /** `false` if shrinking ran out of time or attempts, in which case a smaller failure may exist. */
  readonly isDone: boolean;
}

/** An error returned as a value, because comlink drops the `code` of thrown errors. */
export interface Failed {
  readonly failure: { readonly code: string | undefined; readonly message: string };
}

export type About = Required<Pick<Runnable, 'name' | 'sometimes' | 'requiresSuccess'>> | Failed;

export type Explored = ExplorationReport | ActorExplorationReport | Failed;

/** Receives the number of shrinking runs so far and the number of events remaining. */
export type OnShrink = (tries: number, events: number) => void;

/** The methods that the parent calls on a worker. */
export interface SimulationWorker {
  about(): Promise<About>;
  run(from: number, to: number): Promise<{ readonly tally: Tally; readonly found: Found | undefined }>;
  /** Shrinks the failure of a seed. Returns `unlike` if the failure does not reproduce. */
  shrink(seed: number, onProgress: OnShrink): Promise<ShrunkRun | { readonly unlike: Violation }>;
  explore(options: ExploreBounds, onProgress: ExploreWatch['onProgress']): Promise<Explored>;
  /** Traces the run of a schedule or a seed. `unused` has the labels of the schedule's setup choices that it has not made. */
  replay(run: readonly Span[] | number): Promise<{
    readonly outcome: RunOutcome;
    readonly trace: readonly TracedEvent[];
    readonly unused: readonly string[];
  }>;
}

const { loader, argument, strategy, pulse: memory, isCareful } = workerData as WorkerSetup;
const pulse = new Pulse(memory);
setThreadPulse(pulse);
// The guards stay installed. This thread only simulates, and installing them per run would slow short runs a lot.
guardCores();
const loaded = import(loader).then((module: Loader) => module.load(argument));
// A load error is reported by the first call that awaits `loaded`.
loaded.catch(() => {});

/** Returns the loaded simulation, wrapped to send heartbeats and to report setup errors as failed runs. */
async function runnable(): Promise<Runnable> {
  const inner = await loaded;
  return {
    ...inner,
    run(chooser: Chooser, tracer) {
      try {
        const running = inner.run(new PulsingChooser(chooser, pulse, isCareful), tracer);
        return running instanceof Promise ? running.catch(setupFailure) : running;
      } catch (error) {
        return setupFailure(error);
      }
    },
  };
}

async function replay(run: readonly Span[] | number) {
  const chooser = typeof run === 'number' ? chooserOf(run, strategy) : new ReplayingChooser(run);
  const tracer = new Tracer();
  const outcome = await (await runnable()).run(chooser, tracer);
  await flushLogs();
  const unused = chooser instanceof ReplayingChooser ? Array.from(chooser.unusedSetup, ({ label }) => label) : [];
  return { outcome, trace: tracer.events, unused };
}

async function shrinkSeed(
  seed: number,
  onProgress: OnShrink,
): Promise<Omit<ShrunkRun, 'trace'> | { readonly unlike: Violation }> {
  const recorder = new RecordingChooser(chooserOf(seed, strategy));
  const plain = await runnable();
  // Only a traced run detects a mutated message.
  const traced: Runnable = { ...plain, run: (chooser, tracer = new Tracer()) => plain.run(chooser, tracer) };
  const among = (await findMutation(plain, chooserOf(seed, strategy))) === undefined ? plain : traced;
  const outcome = await among.run(recorder);
  const { violation } = outcome;
  const budget = new ShrinkBudget({ onProgress: (tries, events) => void onProgress(tries, events) });
  const fewer = violation && (await inSmallerWorld(among, recorder.spans, violation, strategy, budget));
  const shrunk = violation && (await shrink(among, fewer ?? recorder.spans, violation, budget));
  if (shrunk === undefined) {
    const difference = await firstDifference(among, () => chooserOf(seed, strategy));
    return { unlike: nondeterministic(difference ?? 'the failure did not recur', outcome) };
  }
  const { spans, tries, isDone, violation: small, outcome: last } = shrunk;
  return { violation: small, calmEvents: last.calmEvents, spans, tries, isDone };
}

/** Waits one turn of the event loop, so that an unhandled rejection kills this thread before it answers. */
function awaitUnhandledRejections(): Promise<void> {
  return new Promise((resolve) => void setImmediate(resolve));
}

function onBeat(what?: () => string): void {
  pulse.beat();
  if (what !== undefined) pulse.say(what());
}

function failed(error: unknown): Failed {
  if (isTroupeError(error)) return { failure: { code: error.code, message: error.message } };
  const message = error instanceof Error ? (error.stack ?? error.message) : String(error);
  return { failure: { code: undefined, message } };
}

const worker: SimulationWorker = {
  async about() {
    try {
      const { name, sometimes, requiresSuccess = false } = await loaded;
      return { name, sometimes, requiresSuccess };
    } catch (error) {
      return failed(error);
    }
  },
  async explore(options, onProgress) {
    try {
      const { explore } = await loaded;
      // Progress reports are posted immediately. The search does not wait for the parent's acknowledgment.
      const isCut = (): boolean => pulse.isCut;
      const watch = {
        onBeat,
        isCut,
        onProgress: (progress: Parameters<typeof onProgress>[0]) => void onProgress(progress),
      };
      const report = await explore(options, watch);
      await awaitUnhandledRejections();
      await flushLogs();
      return report;
    } catch (error) {
      return failed(error);
    }
  },
  async run(from, to) {
    const result = await runSeeds(await runnable(), from, to, strategy, (seed) => pulse.seed(seed));
    await awaitUnhandledRejections();
    await flushLogs();
    return result;
  },
  async shrink(seed, onProgress) {
    pulse.seed(seed);
    const small = await quietly(() => shrinkSeed(seed, onProgress));
    return 'unlike' in small ? small : { ...small, trace: (await replay(small.spans)).trace };
  },
  replay,
};

Comlink.expose(worker, nodeEndpoint(parentPort as MessagePort));
