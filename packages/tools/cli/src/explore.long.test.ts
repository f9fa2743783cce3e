import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { ExplorationReport } from '@troupe/sim';
import { suiteDirectory } from '@troupe/test/directories';
import { describe, expect, it } from 'vitest';
import { troupe, troupeEndedBy } from './troupe.fixture.ts';

const explore = (...args: string[]) => troupe(['explore', ...args]);

const folder = suiteDirectory();

const write = (name: string, text: string): string => {
  const path = join(folder, name);
  writeFileSync(path, text);
  return path;
};

describe('troupe explore', () => {
  it('reports the number of states and the limit that stopped the search', async () => {
    const { code, stdout } = await explore('commit', '--max-states', '1000', '--json');
    const report = JSON.parse(stdout) as ExplorationReport;
    expect(report).toMatchObject({ verdict: 'not exhaustive', bound: 'maxStates', violations: 0 });
    expect(report.states).toBeGreaterThan(1000);
    expect(code).toBe(0);
  });

  it.each([
    ['SIGINT', 130],
    ['SIGTERM', 143],
  ] as const)('prints partial results on %s and exits with code %i', async (signal, code) => {
    const path = write(
      'endless.mjs',
      `console.log('begun');
      export default {
        name: 'endless',
        core: {
          name: 'endless',
          init: () => ({ count: 0 }),
          step: (state, event, out) => {
            if (event.kind === 'timeout') state.count++;
            out.setTimer('again', 1);
          },
        },
        nodes: 3,
        options: () => ({}),
        exploration: { nodes: 3, requests: () => [] },
      };`,
    );
    const end = async (...more: string[]) => {
      const ended = await troupeEndedBy(signal, ['explore', path, ...more]);
      expect(ended).toMatchObject({ code, stderr: 'begun\n' });
      if (more.length > 0)
        expect(JSON.parse(ended.stdout)).toMatchObject({ verdict: 'not exhaustive', bound: 'cut', endedBy: signal });
      else expect(ended.stdout).toMatch(/^endless: [\d,]+ states[\s\S]*stopped by a signal/);
    };
    await Promise.all([end(), end('--json')]);
  });

  it('finds an injected bug, prints the shortest trace and exits with code 1', async () => {
    const { code, stdout } = await explore('commit', '--bug', 'commit-4');
    expect(stdout).toContain("always 'agreement'");
    expect(stdout).toMatch(/ 1 n1 receives request begin\n +sends prepare to n2, n3/);
    expect(stdout).toContain('n2: timer ask fires');
    expect(code).toBe(1);
  });

  it('explores a user’s module', async () => {
    const path = write(
      'idle.mjs',
      `export default {
        name: 'idle',
        core: { name: 'idle', init: () => ({ asked: 0 }), step: (state, event) => { if (event.kind === 'request') state.asked++; } },
        nodes: 2,
        options: () => ({}),
        always: { 'asked at most once': ({ nodes }) => nodes.every(({ state }) => state.asked < 2) },
        exploration: { nodes: 2, requests: (nodes) => nodes.map((node) => ({ node, request: 'go' })) },
      };`,
    );
    const { code, stdout } = await explore(path);
    expect(stdout).toMatch(/^idle: 4 states, 4 transitions, depth 2, 1 terminal states/);
    expect(code).toBe(0);
  });

  it('takes the bounds from its options, and states them in the verdict', async () => {
    const path = write(
      'forgetful.mjs',
      `export default {
        name: 'forgetful', nodes: 1, options: () => ({}),
        core: { name: 'forgetful', init: () => ({}), step(state, event) { state.hasRestarted ||= event.restarted === true; } },
        always: { 'n2 never restarts': ({ nodes }) => nodes[1]?.state.hasRestarted !== true },
        exploration: { nodes: 1, requests: (nodes) => nodes.map((node) => ({ node, request: 'go' })) },
      };`,
    );
    expect(await explore(path, '--nodes', '3', '--calls', '2', '--timeouts', '0')).toMatchObject({
      code: 0,
      stdout: expect.stringContaining('holds: in every state with 3 members, 2 calls, no crash and no timeout.'),
    });
    expect(await explore(path, '--nodes', '2', '--crashes', '1')).toMatchObject({ code: 1 });
  });

  it('explains an invalid protocol, bug or option and exits with code 2', async () => {
    const wrong: [string[], string][] = [
      [['paxus'], ") or the path of a module, got 'paxus'"],
      [['commit', '--bug', 'commit-9'], 'commit-1, commit-2'],
      [['commit', '--max-states', 'many'], "got 'many'"],
      [['commit', '--max-states', '1e2'], "got '1e2'"],
      [['commit', '--symmetry', '--reduction'], 'Expected --symmetry or --reduction, got both.'],
      [[], 'Expected one protocol or module, got 0'],
      [['./none.ts'], 'Expected a module that exists'],
      [[write('empty.mjs', 'export default 5;')], 'a simulation as the default export'],
      [[write('broken.mjs', 'throw new Error("no luck");')], 'no luck'],
    ];
    for (const [args, said] of wrong) {
      const { code, stderr } = await explore(...args);
      expect(stderr).toContain(said);
      expect(stderr).toContain('Try: troupe explore --help');
      expect(code, said).toBe(2);
    }
  });

  it('reports a property that throws and exits with code 2', async () => {
    const path = write(
      'throwing.mjs',
      `export default {
        name: 'throwing', nodes: 1, options: () => ({}),
        core: { name: 'idle', init: () => ({}), step() {} },
        always: { bad: () => { throw new Error('not today'); } },
        exploration: { nodes: 1 },
      };`,
    );
    const { code, stderr } = await explore(path);
    expect(stderr).toContain('not today');
    expect(code).toBe(2);
  });
});
