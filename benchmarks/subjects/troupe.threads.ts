/** Troupe between the calling thread (`main`) and one worker thread (`n1`), with default options. */
import type { CausalityOptions } from '@troupe/actors';
import { createSystem, type System } from 'troupe';
import type { Bench } from '../harness/outcome.ts';
import { busyBench } from '../workloads/busy.ts';
import { coldBench } from '../workloads/cold.ts';
import type { RealValue } from '../workloads/real-values.ts';
import {
  askWorkloads,
  asleepBench,
  type Echo as EchoAsk,
  latencyFigures,
  realValueWorkloads,
} from '../workloads/round-trips.ts';
import { waitsOutcome } from '../workloads/waits.ts';
import type { Prepare } from './subject.ts';
import {
  Counter,
  Echo,
  type Flavour,
  Hose,
  Producer,
  Returner,
  rally,
  Server,
  Sleeper,
  tally,
} from './troupe.actors.ts';

export const floods: Readonly<Record<string, Prepare>> = {
  'counting-small': () => counting('object'),
  'counting-realistic': () => counting('realistic'),
};

export const prepareCold: Prepare = () => counting('realistic');

export const threads: Readonly<Record<string, Prepare>> = {
  ...floods,
  'counting-with-ref': () => counting('ref'),
  'counting-realistic-cold': () => coldBench(import.meta.url),
  'ping-pong': () => pingPong(false),
  'ping-pong-latency': () => pingPong(true),
  'ping-pong-asleep': async () => asleepBench(await echo()),
  'timer-under-flood': flooded,
  ...askWorkloads(echo),
  ...realValueWorkloads(fingerprinter),
  'ask-1-busy': async () => busyBench(await echo()),
};

/** The same workloads with a clock or tracing enabled. */
export const recorded = (options: CausalityOptions): Readonly<Record<string, Prepare>> => ({
  'counting-small': () => counting('object', options),
  'ping-pong': () => pingPong(false, options),
});

/** The flood with an inspector, which gets the requests of a page that shows the overview. */
export const inspected: Readonly<Record<string, Prepare>> = {
  'counting-small': () => counting('object', {}, watchOverview),
};

async function watchOverview(system: System): Promise<void> {
  const { inspect } = await import('troupe/inspector');
  const inspector = await inspect(system);
  const poll = async (): Promise<void> => {
    const response = await fetch(new URL(`api/overview${inspector.search}`, inspector));
    const body = await response.text();
    if (!response.ok) throw new Error(`The inspector answered ${response.status}: ${body}`);
  };
  await poll();
  // Four times as often as the page, so that every run includes several requests.
  let hasEnded = false;
  const timer = setInterval(() => poll().catch((error) => hasEnded || Promise.reject(error)), 250);
  void system.whenEnded.then(() => {
    hasEnded = true;
    clearInterval(timer);
  });
}

const HERE = { node: 'main' };
const THERE = { node: 'n1' };

async function counting(
  flavour: Flavour,
  options: CausalityOptions = {},
  setUp?: (system: System) => Promise<void>,
): Promise<Bench> {
  const system = await createSystem({ nodes: 1, ...options });
  await setUp?.(system);
  const counters = [await system.spawn(Counter, undefined, THERE)];
  const producer = await system.spawn(Producer, undefined, HERE);
  return {
    run: (each) => tally.time(each, () => producer.tell.start({ counters, each, flavour })),
    close: () => close(system),
  };
}

async function server(system: System) {
  const returner = await system.spawn(Returner, undefined, THERE);
  const serving = await system.spawn(Server, returner, HERE);
  await returner.ask.meet(serving);
  return serving;
}

async function pingPong(timeEach: boolean, options: CausalityOptions = {}): Promise<Bench> {
  const system = await createSystem({ nodes: 1, ...options });
  const serving = await server(system);
  return {
    async run(count) {
      const latencies = new Float64Array(count);
      rally.latencies = timeEach ? latencies : undefined;
      const outcome = await tally.time(count, () => serving.tell.serve(count - 1));
      return timeEach ? { ...outcome, figures: latencyFigures('ping-pong', latencies) } : outcome;
    },
    close: () => close(system),
  };
}

async function flooded(): Promise<Bench> {
  const system = await createSystem({ nodes: 1, slowHandler: 60_000 });
  const counter = await system.spawn(Counter, undefined, THERE);
  const sleeper = await system.spawn(Sleeper, undefined, THERE);
  const handled = () => system.counters().get('n1')?.ended ?? 0;
  return {
    async run(count) {
      const before = handled();
      await sleeper.room();
      const sleeping = sleeper.ask.sleep(count, { timeout: 60_000 });
      const hose = await system.spawn(Hose, counter, HERE);
      const took = await sleeping;
      await system.stop(hose);
      return waitsOutcome(count, took, handled() - before > 1_000 * count);
    },
    close: () => close(system),
  };
}

async function echo(): Promise<EchoAsk> {
  const system = await createSystem({ nodes: 1 });
  const there = await system.spawn(Echo, undefined, THERE);
  return { ask: (n) => there.ask.number(n), close: () => close(system) };
}

async function fingerprinter(): Promise<EchoAsk<RealValue>> {
  const system = await createSystem({ nodes: 1 });
  const there = await system.spawn(Echo, undefined, THERE);
  return { ask: (value) => there.ask.fingerprint(value), close: () => close(system) };
}

async function close(system: System): Promise<void> {
  await system[Symbol.asyncDispose]();
}
