import { availableParallelism } from 'node:os';
import { basename, dirname } from 'node:path';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { readOptions, UsageError } from './options.ts';

const here = import.meta.dirname;

describe('the options of npm start', () => {
  afterEach(() => vi.unstubAllEnvs());

  it('default to one node per CPU core, and kill the second', () => {
    expect(readOptions([here])).toEqual({
      folder: here,
      nodes: Math.min(Math.max(2, availableParallelism()), 64),
      kill: 'n2',
      top: 10,
      isAll: false,
      isJson: false,
      isInspected: false,
    });
    expect(readOptions([here, '--nodes', '1'])?.kill).toBe('n1');
    expect(readOptions([here, '--kill', 'n64'])?.nodes).toBe(64);
    expect(readOptions([here, '--kill', 'none', '--json', '--all', '--top', '3'])).toMatchObject({
      kill: undefined,
      top: 3,
      isAll: true,
      isJson: true,
    });
    expect(readOptions(['--help'])).toBeUndefined();
  });

  it('resolve the folder from where `npm start` was called', () => {
    vi.stubEnv('npm_lifecycle_event', 'start');
    vi.stubEnv('INIT_CWD', dirname(here));
    expect(readOptions([basename(here)])?.folder).toBe(here);
  });

  it('are validated with clear messages', () => {
    const wrong: [string[], RegExp][] = [
      [['no such folder'], /Expected a folder, got .*no such folder, which does not exist\./],
      [[import.meta.filename], /Expected a folder, got .*options\.test\.ts, which is not a folder\./],
      [[here, here], /Expected at most one folder, got 2/],
      [[here, '--nodes', '65'], /Expected --nodes to be an integer from 1 to 64, got '65'/],
      [[here, '--top', 'x'], /Expected --top to be an integer from 1 to 1000, got 'x'/],
      [[here, '--nodes', '2', '--kill', 'n3'], /Expected --kill to name a node \(n1, n2\) or none, got n3/],
      [['--unknown'], /^Invalid arguments: Unknown option '--unknown'\.$/],
    ];
    for (const [args, message] of wrong) {
      expect(() => readOptions(args)).toThrow(UsageError);
      expect(() => readOptions(args)).toThrow(message);
    }
  });
});
