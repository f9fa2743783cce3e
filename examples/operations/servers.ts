/** Starts, kills and calls the server processes of one cluster, and runs `troupe` commands against it. */

import { type ChildProcess, execFile, fork } from 'node:child_process';
import { once } from 'node:events';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import type { Calls, Settings } from './server.ts';

/** What `npx troupe` runs. */
const TROUPE = fileURLToPath(new URL('./bin.ts', import.meta.resolve('troupe')));
const RETRY_MILLISECONDS = 60_000;

type Reply = { readonly id: number; readonly value?: unknown; readonly error?: string };

export class Servers implements AsyncDisposable {
  readonly #settings: Omit<Settings, 'name'>;
  readonly #children = new Map<string, ChildProcess>();
  readonly #ready = new Map<string, ChildProcess>();
  readonly #pending = new Map<number, { readonly child: ChildProcess; readonly settle: (reply: Reply) => void }>();
  #lastId = 0;

  constructor(settings: Omit<Settings, 'name'>) {
    this.#settings = settings;
  }

  /** Starts a process, and starts it again after a failed start, as a process manager would. */
  async launch(name: string): Promise<void> {
    const settings: Settings = { ...this.#settings, name, directory: join(this.#settings.directory, name) };
    await retry(async () => {
      const child = fork(new URL('./server.ts', import.meta.url), [JSON.stringify(settings)], { silent: true });
      let stderr = '';
      child.stderr?.on('data', (data) => (stderr += data));
      this.#children.set(name, child);
      child.on('message', (reply: Reply) => this.#pending.get(reply.id)?.settle(reply));
      child.on('exit', () => {
        for (const [id, call] of this.#pending) if (call.child === child) call.settle({ id, error: `${name} exited` });
      });
      await new Promise((resolve, reject) => {
        child.once('message', resolve);
        child.once('close', () => reject(new Error(`Process ${name} did not start: ${stderr}`)));
      });
      this.#ready.set(name, child);
    });
  }

  /** Kills a process and deletes its data. */
  async destroy(name: string): Promise<void> {
    const child = this.#children.get(name);
    this.#ready.delete(name);
    if (child?.kill('SIGKILL')) await once(child, 'exit');
    await rm(join(this.#settings.directory, name), { recursive: true, force: true });
  }

  /** Makes a call in one running process after another, until it succeeds. */
  call<Name extends keyof Calls>(
    call: Name,
    argument: Parameters<Calls[Name]>[0],
  ): Promise<Awaited<ReturnType<Calls[Name]>>> {
    return retry(async () => {
      const id = ++this.#lastId;
      const child = [...this.#ready.values()][id % this.#ready.size] as ChildProcess;
      const { value, error } = await new Promise<Reply>((settle) => {
        this.#pending.set(id, { child, settle });
        child.send({ id, call, argument }, (failure) => failure && settle({ id, error: failure.message }));
      });
      this.#pending.delete(id);
      if (error !== undefined) throw new Error(error);
      return value as never;
    });
  }

  /** Runs a command of `troupe`, and rejects unless it exits with code 0. */
  async troupe(...args: string[]): Promise<void> {
    const { servers, cluster } = this.#settings;
    const command = [TROUPE, ...args, '--name', cluster, '--servers', servers];
    await promisify(execFile)(process.execPath, command).catch((error) => {
      throw new Error(`troupe ${args.join(' ')} failed: ${error.stdout}${error.stderr}`);
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#children.keys()].map((name) => this.destroy(name)));
  }
}

async function retry<T>(attempt: () => Promise<T>): Promise<T> {
  for (const deadline = performance.now() + RETRY_MILLISECONDS; ; await sleep(100)) {
    try {
      return await attempt();
    } catch (error) {
      if (performance.now() > deadline) throw error;
    }
  }
}
