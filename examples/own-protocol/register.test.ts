import { existsSync } from 'node:fs';
import { isTroupeError } from 'troupe';
import { actorRunnable, defineActorSimulation, RandomChooser } from 'troupe/sim';
import { expect, it } from 'vitest';
import { Register } from './register.ts';

const directory = '/simulated-register';

/** One client writes increasing numbers while nodes crash, and reads after each write. */
const simulation = defineActorSimulation({
  name: 'register service',
  nodes: 3,
  observed: () => ({ reads: 0, unknown: 0, wrong: '' }),
  async run(system, { observed }) {
    const options = { nodes: ['n1', 'n2', 'n3'], storage: { directory } };
    let handle: Awaited<ReturnType<typeof Register.start>> | undefined;
    // A node may crash during the start, which can then be repeated.
    while (handle === undefined)
      handle = await Register.start(system, options).catch(() => system.whenUp('n1').then(() => undefined));
    let acknowledged: number | null = null;
    const undecided = new Set<unknown>();
    for (let value = 0; value < 15; value++) {
      try {
        await handle.request({ kind: 'write', value }, { timeout: 200 });
        acknowledged = value;
      } catch (error) {
        if (!isTroupeError(error)) throw error;
        if (error.kind === 'outcome-unknown') observed.unknown = undecided.add(value).size;
      }
      const read = await handle.request({ kind: 'read' }, { timeout: Infinity });
      observed.reads++;
      if (read.value !== acknowledged && !undecided.has(read.value))
        observed.wrong = `${read.value}, not ${acknowledged}`;
    }
  },
  always: { 'a read returns the last write, or one with an unknown outcome': ({ observed }) => observed.wrong || true },
  eventually: { 'the client finishes': ({ observed }) => observed.reads === 15 },
  sometimes: { 'an outcome is unknown': ({ observed }) => observed.unknown > 0 },
  livenessTicks: 60_000,
});

it('a service on disk runs in the actor simulator, and its errors tell the truth', async () => {
  const { run } = actorRunnable(simulation);
  const reached: string[] = [];
  for (let seed = 0; seed < 12; seed++) {
    const outcome = await run(new RandomChooser(seed));
    expect(outcome.violation, `seed ${seed}`).toBeUndefined();
    reached.push(...outcome.reached);
  }
  expect(reached).toContain('an outcome is unknown');
  expect(existsSync(directory)).toBe(false);
});
