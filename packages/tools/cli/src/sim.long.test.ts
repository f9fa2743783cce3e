import { access, readFile, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { SANDBOX_DEFAULTS } from '@troupe/sim';
import { commandAgain, progressText } from '@troupe/simulations';
import { suiteDirectory } from '@troupe/test/directories';
import { describe, expect, test } from 'vitest';
import { UsageError } from './command.ts';
import { sim as command } from './sim.ts';
import { troupe, troupeEndedBy } from './troupe.fixture.ts';

const protocol = 'commit';
const folder = suiteDirectory();

const sim = (...args: string[]) => troupe(['sim', ...args]);

/** Writes a simulation module with a counter that violates its property by reaching 3. */
async function module(name: string, body: string): Promise<string> {
  const path = join(folder, name);
  await writeFile(
    path,
    `const core = { name: 'counter', init: () => ({ n: 0 }), step: (state, event, out) => {
       if (event.kind === 'timeout') state.n++;
       out.setTimer('tick', 10);
     } };
     const simulation = { name: 'counter', core, nodes: 1, options: () => undefined, safetyTicks: 100,
       faults: { processes: { crashes: () => 0 } }, always: { small: ({ nodes }) => nodes[0].state.n < 3 || 'it is 3' } };
     ${body}`,
  );
  return path;
}

describe('troupe sim', () => {
  test('exits with code 0 and prints totals as JSON if no seed fails', async () => {
    const { code, stdout } = await sim(protocol, '--seeds', '60', '--from', '40', '--workers', '2', '--json');
    expect(code).toBe(0);
    const report = JSON.parse(stdout) as Record<string, unknown>;
    expect(report).toMatchObject({ simulation: protocol, seeds: 60, violations: 0 });
    for (const name of ['events', 'simulatedSeconds', 'seconds']) expect(report[name]).toBeGreaterThan(0);
    const { sometimes, faults } = report['coverage'] as Record<string, Record<string, number>>;
    expect(sometimes?.['a transaction commits']).toBeGreaterThan(0);
    expect(faults?.['crash']).toBeGreaterThan(0);
  });

  test('shows seeds, speed and violations in the progress line', () => {
    const tally = { seeds: 40, events: 900, ticks: 30_000, sometimes: {}, faults: {} };
    expect(progressText(tally, 1_000, 1, 2)).toBe('40 of 1000 seeds, 15× real time, 1 violation found');
    expect(progressText(tally, 1_000, 0, 2)).toContain(', 0 violations found');
  });

  test('prints a summary that names conditions that were never reached', async () => {
    const path = await module(
      'calm.mjs',
      "export default { ...simulation, always: {}, sometimes: { 'n is 99': () => false } };",
    );
    const { code, stdout } = await sim(path, '--seeds', '5');
    expect(code).toBe(0);
    expect(stdout).toContain('counter: 5 seeds');
    expect(stdout).toContain("Never reached: 'n is 99'");
    expect(stdout).toContain('No violation.');
  });

  test.each([
    ['SIGINT', 130],
    ['SIGTERM', 143],
  ] as const)('prints partial results on %s and exits with code %i', async (signal, code) => {
    const path = await module(
      'long.mjs',
      "console.log('begun'); export default { ...simulation, always: {}, safetyTicks: 100_000 };",
    );
    const end = async (...more: string[]) => {
      const ended = await troupeEndedBy(signal, ['sim', path, '--seeds', '1000000', '--workers', '1', ...more]);
      expect(ended).toMatchObject({ code, stderr: 'begun\n' });
      if (more.length > 0)
        expect(JSON.parse(ended.stdout)).toMatchObject({ simulation: 'counter', violations: 0, endedBy: signal });
      else expect(ended.stdout).toMatch(/^counter: \d+ seeds[\s\S]*Interrupted/);
    };
    await Promise.all([end(), end('--json')]);
  });

  test('shows a failure, writes its schedule and replays it, with exit code 1', async () => {
    const path = await module('wrong.mjs', 'export default simulation;');
    const file = join(folder, 'failure.json');
    const { code, stdout } = await sim(path, '--seeds', '20', '--schedule', file);
    expect(code).toBe(1);
    expect(stdout).toContain("Seed 0 breaks 'small' at tick 30: it is 3");
    expect(stdout).toContain(`npx troupe sim ${path} --seed 0\n`);
    expect((JSON.parse(await readFile(file, 'utf8')) as { simulation: string }).simulation).toBe('counter');
    const page = join(folder, 'failure.html');
    const again = await sim(path, '--replay', file, '--html', page);
    expect(await readFile(page, 'utf8')).toContain(`--replay ${file}`);
    expect(again).toMatchObject({ code: 1, stdout: expect.stringContaining("breaks 'small' at tick") as unknown });
    const json = await sim(path, '--replay', file, '--json');
    expect(JSON.parse(json.stdout)).toMatchObject({
      simulation: 'counter',
      violations: 1,
      violation: { property: 'small' },
    });
    const other = await sim(protocol, '--replay', file);
    expect(other).toMatchObject({
      code: 2,
      stderr: expect.stringContaining('Cannot replay the schedule in simulation commit') as unknown,
    });
  });

  test('includes all non-default options in the replay command', () => {
    const asked = { simulation: "./my lock's.ts", strategy: 'mixed', ...SANDBOX_DEFAULTS } as const;
    expect(commandAgain(asked, '--seed 3')).toBe(`npx troupe sim './my lock'\\''s.ts' --seed 3`);
    const more = { bug: 'lock-1', strategy: 'random', stallMilliseconds: 60_000, heapMegabytes: 64 } as const;
    expect(commandAgain({ ...more, simulation: 'lock' }, '--seed 3')).toBe(
      'npx troupe sim lock --bug lock-1 --strategy random --stall 60 --memory 64 --seed 3',
    );
    expect(commandAgain({ ...asked, simulation: 'lock', bug: 'lost update' }, '--seed 3')).toBe(
      "npx troupe sim lock --bug 'lost update' --seed 3",
    );
  });

  test('sends the logs of the original and the shrunk run to stderr', { tags: 'full' }, async () => {
    const path = await module(
      'logging.mjs',
      `const step = (state, event, out) => { console.log(event.kind); core.step(state, event, out); };
       export default { ...simulation, core: { ...core, step } };`,
    );
    const { stdout, stderr } = await sim(path, '--seed', '0', '--json');
    expect(JSON.parse(stdout)).toMatchObject({ violations: 1 });
    const [before, found, small] = stderr.split(/^start\n/m);
    expect([before, small]).toEqual(['', 'timeout\n'.repeat(3)]);
    expect(found).toContain(small);
  });

  test('injects a bug by id and reproduces it with one seed', { tags: 'full' }, async () => {
    const path = await module(
      'bug.mjs',
      `export default { ...simulation, always: {} };
       export const bugs = [{ id: 'counter-1', what: 'it counts too far', inject: () => simulation }];`,
    );
    const { code, stdout } = await sim(path, '--bug', 'counter-1', '--seed', '7', '--strategy', 'random', '--json');
    expect(code).toBe(1);
    expect(JSON.parse(stdout)).toMatchObject({
      bug: 'counter-1',
      violations: 1,
      found: {
        seed: 7,
        violation: { property: 'small' },
        replay: `npx troupe sim ${path} --bug counter-1 --strategy random --seed 7`,
      },
    });
    expect(await sim(path, '--seed', '7')).toMatchObject({ code: 0 });
    expect(await sim(path, '--bug', 'counter-2')).toMatchObject({
      code: 2,
      stderr: expect.stringContaining('(counter-1)') as unknown,
    });
  });

  test('lists the protocols', { tags: 'full' }, async () => {
    expect(await sim('--list')).toMatchObject({ code: 0, stdout: expect.stringContaining(protocol) as unknown });
    const { protocols } = JSON.parse((await sim('--list', '--json')).stdout) as { protocols: { name: string }[] };
    expect(protocols.map(({ name }) => name)).toContain(protocol);
  });

  test.each<[string[], string]>([
    [[], 'Expected one protocol'],
    [['a', 'b'], 'got 2'],
    [['no-such-protocol'], "got 'no-such-protocol'"],
    [['./no-such.mjs'], 'Expected a module that exists'],
    [[protocol, '--seeds', '0'], "Expected --seeds to be an integer from 1 to 2147483648, got '0'"],
    [[protocol, '--seeds', '1e3'], "got '1e3'"],
    [[protocol, '--seed', '-1'], '--seed'],
    [[protocol, '--seed', '1', '--seeds', '2'], 'got both'],
    [[protocol, '--strategy', 'luck'], "got 'luck'"],
    [[protocol, '--workers', '0'], '--workers'],
    [[protocol, '--workers', '1000'], 'from 1 to 256'],
    [[protocol, '--memory', '1'], '--memory'],
    [[protocol, '--replay', '/no/such/file'], 'Cannot read the schedule'],
    [[protocol, '--replay', '/no/such/file', '--seed', '1'], 'got both: --seed.'],
    [[protocol, '--html', '/no/such/page.html'], 'Expected --html to name a file that can be written'],
    [[protocol, '--html', ''], "got ''"],
    [[protocol, '--html', `${fileURLToPath(import.meta.url)}/page.html`], 'ENOTDIR'],
    [[protocol, '--html', `${'long'.repeat(100)}.html`], 'ENAMETOOLONG'],
    [[protocol, '--schedule', tmpdir()], 'it is a folder'],
    [[protocol, '--schedule', './both', '--html', 'both'], "to name two files, got 'both' twice"],
    [[protocol, '--replay', './both', '--html', 'both'], "Expected --replay and --html to name two files, got 'both'"],
    [[protocol, '--fast'], "Invalid arguments for sim: Unknown option '--fast'"],
    [[protocol, '--seeds', '-5'], "Invalid arguments for sim: Option '--seeds' argument is ambiguous"],
  ])('rejects %j with an explanation', async (args, text) => {
    const refused = command.run(args);
    await expect(refused).rejects.toBeInstanceOf(UsageError);
    await expect(refused).rejects.toThrow(text);
  });

  test('rejects a schedule that passes only because its setup no longer matches', async () => {
    const file = join(folder, 'stale.json');
    const replay = async (value: number) => {
      const spans = [{ label: 'setup', choices: [['a former choice', 9, value]] }];
      await writeFile(file, JSON.stringify({ version: 1, simulation: 'commit', spans }));
      return await sim(protocol, '--replay', file);
    };
    expect(await replay(7)).toMatchObject({ code: 2, stderr: expect.stringContaining("'a former choice'") as unknown });
    expect(await replay(0)).toMatchObject({ code: 0 });
  });

  test('rejects the name of a model that it does not have', async () => {
    const outcome = await sim('model:unknown', '--seeds', '1', '--workers', '1');
    expect(outcome).toMatchObject({ code: 2, stderr: expect.stringContaining('model:volumes') });
  });

  test('rejects invalid modules and schedules', { tags: 'full' }, async () => {
    const file = join(folder, 'old.json');
    await writeFile(file, JSON.stringify({ version: 0 }));
    const { stderr } = await sim('--fast');
    expect(stderr).toMatch(/Unknown option '--fast'.* Try: troupe sim --help\n$/);
    expect(await sim(protocol, '--replay', file)).toMatchObject({
      code: 2,
      stderr: expect.stringContaining('version 1, got 0') as unknown,
    });
    const none = await module('none.mjs', 'export default { ...simulation, nodes: 0 };');
    expect(await sim(none)).toMatchObject({
      code: 2,
      stderr: expect.stringContaining('nodes to be an integer') as unknown,
    });
    const broken = await module('broken.mjs', 'export default nothing;');
    expect(await sim(broken)).toMatchObject({
      code: 2,
      stderr: expect.stringContaining('nothing is not defined') as unknown,
    });
  });

  test('reports a property that throws and exits with code 2', async () => {
    const bad = "({ nodes }) => { if (nodes[0].state.n > 1) throw new Error('not today'); return true; }";
    const path = await module('throwing.mjs', `export default { ...simulation, always: { bad: ${bad} } };`);
    const { code, stdout } = await sim(path, '--seeds', '1');
    expect(stdout).toContain("fails with 'TROUPE_SIM_THREW property 'bad''");
    expect(stdout).toContain('not today');
    expect(code).toBe(2);
  });

  test('prints the stack trace of an error once', { tags: 'full' }, async () => {
    const step = "step: function faultyStep() { throw new Error('not today'); }";
    const path = await module('stack.mjs', `export default { ...simulation, core: { ...core, ${step} } };`);
    const { code, stdout, stderr } = await sim(path, '--seeds', '1');
    expect((stdout + stderr).match(/faultyStep/g)).toHaveLength(1);
    expect(code).toBe(1);
  });

  test('reports a mutated message as a violation, shrinks it and replays it', { tags: 'full' }, async () => {
    const file = join(folder, 'mutated.json');
    const { code, stdout } = await sim('snapshot', '--bug', 'snapshot-10', '--workers', '1', '--schedule', file);
    expect(stdout).toMatch(/Seed \d+ fails with 'TROUPE_SIM_MUTATED'.*Shrunk to.*--bug snapshot-10 --seed \d+/s);
    expect(code).toBe(1);
    expect(await sim('snapshot', '--replay', file)).toMatchObject({ code: 1 });
  });

  test('prints the replay command for a mistake in the definition that a run detects', { tags: 'full' }, async () => {
    const path = await module('vague.mjs', 'export default { ...simulation, always: { vague: () => undefined } };');
    const { code, stderr } = await sim(path, '--from', '7', '--seeds', '1');
    expect(stderr).toMatch(/returned undefined.*Replay: npx troupe sim .*vague.mjs --seed 7\n/s);
    expect(code).toBe(2);
  });

  test('reports an error during setup, with its seed, and exits with code 2', { tags: 'full' }, async () => {
    const bad = "(self, nodes, choose) => { if (choose('size', 2) === 1) throw new Error('too large'); }";
    const path = await module('unbegun.mjs', `export default { ...simulation, always: {}, options: ${bad} };`);
    const { code, stdout } = await sim(path, '--seeds', '20', '--workers', '1');
    expect(stdout).toMatch(/Seed \d+ fails with 'TROUPE_SIM_THREW the setup of a run'.*too large/);
    expect(code).toBe(2);
    const seed = /--seed (\d+)/.exec(stdout)?.[1] as string;
    expect(await sim(path, '--seed', seed)).toMatchObject({ code: 2 });
  });

  test('reports a handler that hangs, and that no schedule was written', { tags: 'full' }, async () => {
    const path = await module(
      'endless.mjs',
      'export default { ...simulation, always: { small: ({ nodes }) => { while (nodes[0].state.n > 1); return true; } } };',
    );
    const file = join(folder, 'endless.json');
    const { code, stdout, stderr } = await sim(path, '--seeds', '1', '--stall', '1', '--schedule', file);
    expect(code).toBe(1);
    expect(stdout).toMatch(/TROUPE_SIM_ENDLESS.*within 1000 ms: n1 timeout tick/);
    expect(stdout).toContain('--stall 1 --seed 0\n');
    expect(stderr).toContain('no files were written');
    await expect(access(file)).rejects.toMatchObject({ code: 'ENOENT' });
  });
});

test('stops at --seconds, and exits with 0 only if a seed has finished', { tags: 'full' }, async () => {
  const { code, stdout } = await troupe(['sim', 'commit', '--seconds', '1', '--json']);
  const report = JSON.parse(stdout);
  expect(report).toMatchObject({ simulation: 'commit', violations: 0 });
  expect(code).toBe(report.seeds > 0 ? 0 : 1);
});

describe('a run without a violation', () => {
  const json = async (...args: string[]) => {
    const { code, stdout } = await sim(...args, '--workers', '1', '--json');
    return { code, ...JSON.parse(stdout) };
  };

  test('fails if --seconds ends before any seed', { tags: 'full' }, async () => {
    const path = await module(
      'slow.mjs',
      'await new Promise((go) => setTimeout(go, 1_100)); export default simulation;',
    );
    expect(await json(path, '--seconds', '1')).toMatchObject({ code: 1, seeds: 0, inconclusive: 'no-seed-finished' });
    const { code, stdout } = await sim(path, '--seconds', '1', '--workers', '1');
    expect([code, stdout]).toEqual([1, expect.stringContaining('No seed finished, so nothing was tested.')]);
    expect(stdout).not.toContain('No violation');
  });

  test('fails with --strict only if a condition was never reached', async () => {
    const counting = (n: number) =>
      module(
        `${n}.mjs`,
        `export default { ...simulation, always: {}, sometimes: { n: (v) => v.nodes[0].state.n >= ${n} } };`,
      );
    const [reached, never] = [await counting(1), await counting(999)];
    expect(await json(reached, '--seeds', '3', '--strict')).toMatchObject({ code: 0, coverage: { neverReached: [] } });
    const report = { violations: 0, coverage: { neverReached: ['n'] } };
    expect(await json(never, '--seeds', '3')).toMatchObject({ code: 0, ...report, operationsPerSeed: null });
    expect(await json(never, '--seeds', '3', '--strict')).toMatchObject({
      code: 1,
      ...report,
      inconclusive: 'never-reached',
    });
  });

  test('--max-seeds continues until every condition is reached', async () => {
    const rare = await module(
      'rare.mjs',
      `export default { name: 'rare', nodes: 0, observed: () => [], sometimes: { rare: ({ observed }) => observed[0] === 7 },
        run(_, world) { world.observed.push(world.choose('value', 20)); } };`,
    );
    const upTo = (max: number) => json(rare, '--seeds', '1', '--max-seeds', String(max), '--strict');
    const reached = await upTo(500);
    expect(reached).toMatchObject({ code: 0, coverage: { sometimes: { rare: 1 } } });
    const seeds = Number(reached.seeds) - 1;
    expect(await upTo(seeds)).toMatchObject({ code: 1, seeds, inconclusive: 'never-reached' });
  });

  test('reports the operations that the clients of cores or actors complete', { tags: 'full' }, async () => {
    const cores = await module(
      'cores.mjs',
      'export default { ...simulation, always: {}, clients(world) { world.completed(); world.completed(); } };',
    );
    const { stdout } = await sim(cores, '--seeds', '3', '--workers', '1');
    expect(stdout).toContain('Completed client operations per seed: median 2, min 2, max 2.');
    const actors = await module(
      'actors.mjs',
      "export default { name: 'a', nodes: 1, run: (_, world) => world.completed() };",
    );
    expect((await json(actors, '--seeds', '3')).operationsPerSeed).toEqual({
      counted: 'operations',
      median: 1,
      min: 1,
      max: 1,
    });
  });

  test('reports replies if the clients of cores count no operations', { tags: 'full' }, async () => {
    const path = await module(
      'replies.mjs',
      `const step = (_, event, out) => { if (event.kind === 'request') out.reply(event.id, null); };
       export default { ...simulation, core: { ...core, step }, clients: (world) => void world.request(world.nodes[0], null) };`,
    );
    expect((await json(path, '--seeds', '3')).operationsPerSeed).toMatchObject({ counted: 'replies', max: 1 });
  });
});
