/** A program that runs the shutdown scenario named by its argument, and prints the results. Run by `process-exit.long.test.ts`. */

import { createHook } from 'node:async_hooks';
import { createServer } from 'node:http';
import { availableParallelism } from 'node:os';
import { setImmediate } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { createSystem, type System } from 'troupe';
import { Journal } from '../fixtures/journal.ts';
import { hash, print } from '../fixtures/tasks.ts';
import { Victim } from '../fixtures/victims.ts';

const say = (what: unknown): void => console.log(JSON.stringify(what));

async function busy(nodes = 2): Promise<System> {
  const system = await createSystem({ nodes });
  const victim = await system.spawn(Victim, undefined, { node: 'n1', restart: 'permanent', shutdown: 100 });
  await victim.ask.get();
  victim.tell.add(1);
  void victim.ask.never(undefined, { timeout: 60_000 }).catch(() => {});
  return system;
}

/** Returns a system whose node has failed to start and is waiting to retry. */
async function inBackoff(): Promise<System> {
  const backoff = { min: 60_000, max: 60_000 };
  const system = await createSystem({ nodes: [{ name: 'n1', restarts: 100, backoff }] });
  const isWaiting = new Promise<void>((resolve) =>
    system.onEvent((event) => {
      if (event.type === 'node-down' && event.delay > 0) resolve();
    }),
  );
  const again = setInterval(() => void system.kill('n1'), 1);
  await isWaiting;
  clearInterval(again);
  return system;
}

/** All open threads, handles and timers, including unref'd ones, except those used for this program's output. */
const open = new Map<number, string>();
createHook({
  init(id, type) {
    if (!/^(PROMISE|TickObject|Microtask|Immediate|FSREQ.*|.*WRITEWRAP|SHUTDOWNWRAP|PIPEWRAP|TTYWRAP)$/.test(type))
      open.set(id, type);
  },
  destroy: (id) => void open.delete(id),
}).enable();

/** Returns the resources that are still open after allowing time for them to close. */
async function resources(): Promise<readonly string[]> {
  setFlagsFromString('--expose-gc');
  const collect = runInNewContext('gc') as () => void;
  for (let i = 0; i < 20 && open.size > 0; i++) {
    collect();
    await setImmediate();
  }
  return [...open.values()];
}

/** Mimics the widely used signal-exit package, which exits the process immediately if it is the only listener. */
function leaveIfAlone(): void {
  if (process.listenerCount('SIGTERM') > 1) return;
  process.off('SIGTERM', leaveIfAlone);
  process.kill(process.pid, 'SIGTERM');
}

const ways: Readonly<Record<string, () => Promise<void>>> = {
  async outOfMemory() {
    await using system = await createSystem({
      nodes: [{ name: 'n1', resourceLimits: { maxOldGenerationSizeMb: 64 } }],
    });
    const victim = await system.spawn(Victim, undefined, { node: 'n1', restart: 'permanent' });
    const down = new Promise((resolve) => system.onEvent((event) => event.type === 'node-down' && resolve(event.type)));
    victim.tell.fillHeapFast();
    say(await down);
  },
  async disposed() {
    const system = await busy();
    await system[Symbol.asyncDispose]();
    await system[Symbol.asyncDispose]();
    say(await resources());
  },
  async disposedAfterDeaths() {
    const system = await busy();
    await system.kill('n1');
    await new Promise((resolve) => setTimeout(resolve, 300));
    await system.kill('n2');
    await system[Symbol.asyncDispose]();
    say(await resources());
  },
  async disposedInBackoff() {
    const system = await inBackoff();
    await system[Symbol.asyncDispose]();
    say(await resources());
  },
  /** Uses more nodes than can start concurrently. */
  async disposedInRestarts() {
    const nodes = 4 * availableParallelism() + 2;
    const system = await createSystem({ nodes });
    await Promise.all(Array.from({ length: nodes }, (_, index) => system.kill(`n${index + 1}`)));
    await setImmediate();
    await system[Symbol.asyncDispose]();
    say(await resources());
  },
  /** Logs errors after the test has closed stderr. */
  async unheard() {
    await using system = await createSystem({ nodes: process.argv[3] === 'inline' ? 'inline' : 1 });
    const victim = await system.spawn(Victim);
    for (let i = 0; i < 3; i++) {
      await victim.ask.fail().catch(() => {});
      await new Promise((resolve) => setTimeout(resolve, 50));
    }
    say(await victim.ask.get());
  },
  async unrefInBackoff() {
    (await inBackoff()).unref();
    say('unref');
  },
  async unref() {
    const system = await busy();
    system.unref();
    say('unref');
  },
  async unrefAfterDeath() {
    const system = await busy();
    system.unref();
    await system.kill('n1');
    say('unref');
  },
  async unrefAndDisposed() {
    const system = await busy();
    system.unref();
    await system[Symbol.asyncDispose]();
    say('disposed');
  },
  async unrefAndDrained() {
    const system = await busy();
    system.unref();
    await system.drain(100);
    say('drained');
  },
  async goneForGood() {
    const system = await createSystem({ nodes: [{ name: 'n1', restarts: 0 }] });
    system.unref();
    await system.kill('n1');
    say('gone');
  },
  async running() {
    await busy();
    say('running');
  },
  async failsToStart() {
    await createSystem({ nodes: 2 }).catch((error) => say([error.code, error.message]));
    say(await resources());
  },
  async failsToCompute() {
    const system = await createSystem({ logLevel: 'fatal' });
    for (let i = 0; i < 3; i++)
      await system.compute(hash, 'a').catch((error) => say([error.code, error.cause.message]));
    await system[Symbol.asyncDispose]();
    say('disposed');
  },
  async printsInTask() {
    const system = await createSystem();
    await system.compute(print, 3);
    process.exit();
  },
  async sigterm() {
    const system = await createSystem({ nodes: 1 });
    const file = process.argv[3] as string;
    const journal = await system.spawn(Journal, file, { node: 'n1' });
    journal.tell.sleep(300);
    for (let n = 1; n <= 100; n++) journal.tell.note({ n });
    say('ready');
    await system.whenEnded;
    say('ended');
  },
  async sigtermServing() {
    // Simulates PID 1 in a container, which ignores the default action of a signal.
    if (process.argv[3] === 'spared') process.kill = () => true;
    if (process.argv[3] === 'listening') process.once('SIGTERM', () => setTimeout(() => server.close(), 1_500));
    if (process.argv[3] === 'leaving') process.on('SIGTERM', leaveIfAlone);
    const system = await createSystem({ nodes: 1 });
    const server = createServer().listen(0, () => say('ready'));
    await system.whenEnded;
    say('ended');
    if (process.argv[3] === 'leaving') server.close();
  },
  async inline() {
    const system = await createSystem();
    const victim = await system.spawn(Victim);
    await victim.ask.get();
    await system[Symbol.asyncDispose]();
    say(await resources());
  },
};

await ways[process.argv[2] as string]?.();
