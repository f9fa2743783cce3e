import { execFileSync, spawnSync } from 'node:child_process';
import { globSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { testDirectory } from '@troupe/test/directories';
import { describe, expect, it } from 'vitest';
import { ROOT } from '../workspace.ts';

const TOOLS = ['bash', 'env', 'grep', 'ln', 'rm', 'tee', 'chmod', 'true'];

/** Runs the script on a system that has only these files. Its `apt-get` notes its arguments. */
function run(mode: string, files: readonly string[], aptCode = 0) {
  const [root, bin] = [testDirectory(), testDirectory()];
  const write = (path: string, text: string) => {
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, `#!/bin/sh\n${text}\n`, { mode: 0o755 });
  };
  for (const folder of ['etc/systemd/system', 'usr/sbin']) mkdirSync(join(root, folder), { recursive: true });
  for (const path of files) write(join(root, path), '');
  for (const tool of TOOLS) symlinkSync(`${execFileSync('which', [tool])}`.trim(), join(bin, tool));
  write(join(bin, 'id'), 'echo 0');
  write(join(bin, 'apt-get'), `echo "$@" >>'${bin}/calls'; exit ${aptCode}`);
  writeFileSync(join(bin, 'calls'), '');
  const list = () => globSync(['etc/systemd/system/*', 'usr/sbin/*'], { cwd: root });
  const before = list();
  const env = { PATH: bin, TROUPE_SYSTEM_ROOT: root };
  const { status, stdout: output } = spawnSync(join(ROOT, '.ci/system-packages'), [mode], { env, encoding: 'utf8' });
  const added = list().filter((path) => !before.includes(path));
  return { status, output, added, calls: readFileSync(join(bin, 'calls'), 'utf8') };
}

describe.runIf(process.platform === 'linux')('.ci/system-packages', () => {
  it('lists the missing packages, and changes nothing', () => {
    const { status, output, added, calls } = run('--list', ['usr/sbin/nats-server']);
    expect(output).toMatch(/apt-get install .*etcd-server redis-server zookeeper postgresql /);
    expect([status, added, calls]).toEqual([0, [], '']);
  });

  it('masks only the services that its installation adds', () => {
    const programs = ['nats-server', 'pgbouncer', 'promtool'].map((name) => `usr/sbin/${name}`);
    const services = ['lib/systemd/system/redis-server.service'];
    const { status, added, calls } = run('--install', [...programs, ...services, 'usr/lib/postgresql/15/bin/initdb']);
    expect(calls).toMatch(/^install .* etcd-server redis-server zookeeper chromium strace\n$/);
    expect([status, added]).toEqual([0, ['etc/systemd/system/etcd.service']]);
  });

  it('leaves no mask if the installation fails', () => {
    expect(run('--install', [], 100)).toMatchObject({ status: 100, added: [] });
  });
});
