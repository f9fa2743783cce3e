/** Runs the files of the guide "Raft on three machines" on loopback. Only addresses, ports and paths are replaced. */
import { execFile, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { parseEnv, promisify } from 'node:util';
import { freePorts, hasNatsServer } from '@troupe/nats/testing';
import { expect, it, onTestFinished } from 'vitest';
import { testDirectory } from '../directories.ts';
import { until } from '../until.ts';

const ROOT = join(import.meta.dirname, '../..');
const GUIDE = readFileSync(join(ROOT, 'docs/guides/deployments.md'), 'utf8');
const NAMES = ['a', 'b', 'c'];
const hasOpenSsl3 = /^OpenSSL [3-9]/.test(spawnSync('openssl', ['version'], { encoding: 'utf8' }).stdout ?? '');

/** The code blocks whose first line is a comment with the name of a file. */
const FILES = new Map(
  [...GUIDE.matchAll(/^```\w+\n(?:#|\/\/) (\S+)\n(.*?)^```/gms)].map(([, name, text]) => [name!, text!]),
);

/** One machine of the guide: a folder that stands for its root, and its processes. */
class Machine {
  readonly name: string;
  readonly root: string;
  readonly ports: readonly number[];
  readonly units = new Map<string, { child: ReturnType<typeof spawn>; log: string }>();

  constructor(name: string, root: string, ports: readonly number[]) {
    this.name = name;
    this.root = root;
    this.ports = ports;
  }

  localize(text: string): string {
    const portOf = (name: string, port: string) => this.ports[NAMES.indexOf(name) + (port === '4222' ? 0 : 3)];
    return text
      .replace(/0\.0\.0\.0:(\d+)/g, (_, port) => `127.0.0.1:${portOf(this.name, port)}`)
      .replace(/([abc])\.internal:(\d+)/g, (_, name, port) => `localhost:${portOf(name, port)}`)
      .replace(/\/(etc|opt|var\/lib)\/shop/g, (path) => this.root + path)
      .replace('/usr/bin/node', process.execPath)
      .replace('/usr/sbin/nats-server', 'nats-server')
      .replace('npx troupe', `${process.execPath} ${join(ROOT, 'packages/troupe/src/bin.ts')}`);
  }

  install(secrets: string): void {
    cpSync(join(secrets, this.name), join(this.root, 'etc/shop'), { recursive: true });
    const env = join(this.root, 'etc/shop/env');
    writeFileSync(env, this.localize(readFileSync(env, 'utf8')));
    for (const [name, text] of FILES) {
      const path = join(this.root, name.startsWith('/') ? name : `opt/shop/${name}`);
      mkdirSync(dirname(path), { recursive: true });
      writeFileSync(path, this.localize(text));
    }
  }

  environment(file = join(this.root, 'etc/shop/env')) {
    return { ...process.env, PATH: `${process.env['PATH']}:/usr/sbin`, ...parseEnv(readFileSync(file, 'utf8')) };
  }

  /** Does the work of systemd for a unit. */
  start(unit: string): void {
    const text = readFileSync(join(this.root, `etc/systemd/system/${unit}.service`), 'utf8');
    const setting = (name: string) => new RegExp(`^${name}=(.*)$`, 'm').exec(text)![1]!;
    mkdirSync(join(this.root, 'var/lib', setting('StateDirectory')), { recursive: true });
    const [command, ...args] = setting('ExecStart').split(' ');
    const child = spawn(command!, args, { env: this.environment(setting('EnvironmentFile')) });
    const running = { child, log: '' };
    for (const stream of [child.stdout, child.stderr]) {
      stream.on('data', (data) => {
        running.log += data;
      });
    }
    this.units.set(unit, running);
  }

  /** Does the work of `Restart=always` for a member that fails to start. */
  async startUntilRunning(): Promise<void> {
    await until(() => {
      const running = this.units.get('shop');
      if (running?.child.exitCode !== null) this.start('shop');
      return running?.log.includes('The member has started.');
    }, `the member on ${this.name} to start`);
  }

  logs(unit: string, text: string): Promise<void> {
    const running = this.units.get(unit)!;
    return until(() => {
      if (running.log.includes(text)) return true;
      expect(running.child.exitCode, running.log).toBeNull();
      return false;
    }, `${unit} on ${this.name} to log "${text}"`);
  }

  /** Like a machine that is switched off, a frozen one does not close its connections. */
  freeze(): void {
    for (const { child } of this.units.values()) child.kill('SIGSTOP');
  }

  async kill(): Promise<void> {
    const killed = [...this.units.values()].filter(({ child }) => child.kill('SIGKILL'));
    this.units.clear();
    await Promise.all(killed.map(({ child }) => once(child, 'exit')));
  }

  /** Runs a command of the guide, and returns what it printed. */
  async run(line: string): Promise<string> {
    const [command, ...args] = this.localize(line).split(' ');
    const options = { cwd: join(this.root, 'opt/shop'), env: this.environment(), timeout: 60_000 };
    return (await promisify(execFile)(command!, args, options)).stdout.trim();
  }

  client(args: string): Promise<string> {
    return this.run(`/usr/bin/node client.ts ${args}`);
  }

  async awaitHealthyCluster(): Promise<void> {
    const [status] = /^npx troupe cluster status .*$/m.exec(GUIDE)!;
    const countUp = async () => (await this.run(status)).match(/^[abc] .*\bup\b/gm)?.length;
    await expect.poll(countUp, { timeout: 60_000, interval: 500 }).toBe(3);
  }
}

async function installMachines(): Promise<Machine[]> {
  const secrets = testDirectory();
  const script = FILES.get('secrets.sh')!.replace('DNS:$machine.internal', 'DNS:localhost');
  await promisify(execFile)('sh', ['-c', script], { cwd: secrets });
  // The programs import `troupe`, so they must be inside the workspace.
  mkdirSync(join(ROOT, 'dist'), { recursive: true });
  const folder = mkdtempSync(join(ROOT, 'dist', 'three-machines-'));
  const ports = await freePorts(6);
  const machines = NAMES.map((name) => new Machine(name, join(folder, name), ports));
  onTestFinished(async () => {
    await Promise.all(machines.map((machine) => machine.kill()));
    rmSync(folder, { recursive: true, force: true });
  });
  for (const machine of machines) machine.install(secrets);
  return machines;
}

it.skipIf(!hasNatsServer() || !hasOpenSsl3 || process.platform === 'win32')(
  'keeps serving after the loss of each machine (needs nats-server and OpenSSL 3)',
  { timeout: 400_000 },
  async () => {
    const machines = await installMachines();
    const first = machines[0]!;
    // An operator starts one server after another. The last one usually misses the election, and then logs no leader.
    for (const machine of machines) {
      machine.start('shop-nats');
      await machine.logs('shop-nats', 'Listening for route connections');
      if (machine.name !== 'b') continue;
      const hasLeader = ({ units }: Machine) => units.get('shop-nats')?.log.includes('Self is new JetStream cluster');
      await until(() => machines.some(hasLeader), 'a NATS server to become the metadata leader');
    }
    for (const machine of machines) machine.start('shop');
    await Promise.all(machines.map((machine) => machine.logs('shop', 'The member has started.')));
    await first.awaitHealthyCluster();
    for (const { root } of machines) {
      const file = join(root, 'etc/shop/env');
      writeFileSync(file, readFileSync(file, 'utf8').replace('CREATE_STORE=true\n', ''));
    }
    expect(await first.client('greeting hello')).toBe('hello');

    let previous = 'greeting';
    for (const [index, lost] of machines.entries()) {
      const survivor = machines[(index + 1) % machines.length]!;
      if (lost.name === 'b') lost.freeze();
      else await lost.kill();
      expect(await survivor.client(`without-${lost.name} hello`)).toBe('hello');
      expect(await survivor.client(previous)).toBe('hello');
      previous = `without-${lost.name}`;

      await lost.kill();
      lost.start('shop-nats');
      lost.start('shop');
      await lost.logs('shop', 'The member has started.');
      await survivor.awaitHealthyCluster();
    }

    const last = machines[2]!;
    await last.kill();
    rmSync(join(last.root, 'var/lib/shop'), { recursive: true });
    last.start('shop-nats');
    const [replace] = /^npx troupe members replace .*$/m.exec(GUIDE)!;
    await Promise.all([first.run(replace), last.startUntilRunning()]);
    await first.awaitHealthyCluster();
    expect(await first.client('greeting')).toBe('hello');
  },
);
