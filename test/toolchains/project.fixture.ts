/** A user's project outside the checkout, and the program that the toolchain tests run in it. */
import { execFile } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { delimiter, dirname, join } from 'node:path';

export const ROOT: string = join(import.meta.dirname, '..', '..');
export const NPM_INSTALL = ['npm', 'install', '--no-audit', '--no-fund', '--prefer-offline'] as const;

/** Returns the path of a file in one of the workspace's tools. */
export const tool = (path: string): string => join(ROOT, 'node_modules', path);

/** The environment of a user's shell: this Node.js, but neither the workspace's tools nor Vitest's variables. */
const ENV = {
  ...Object.fromEntries(Object.entries(process.env).filter(([name]) => !/^(VITEST|NODE_(ENV|PATH)$)/.test(name))),
  PATH: [
    dirname(process.execPath),
    ...(process.env['PATH'] ?? '').split(delimiter).filter((folder) => !folder.startsWith(ROOT)),
  ].join(delimiter),
  NO_COLOR: '1',
};

export type Files = Readonly<Record<string, string>>;

export class Project {
  readonly folder: string;

  constructor(folder: string, files: Files) {
    this.folder = folder;
    for (const [name, text] of Object.entries({ 'package.json': '{ "type": "module" }', ...files })) {
      mkdirSync(dirname(join(folder, name)), { recursive: true });
      writeFileSync(join(folder, name), text);
    }
  }

  /** Resolves with the command's stdout. If the command fails, rejects with all of its output. */
  run(program: string, ...args: readonly string[]): Promise<string> {
    return new Promise((resolve, reject) => {
      execFile(
        program,
        args,
        { cwd: this.folder, env: ENV, timeout: 540_000, killSignal: 'SIGKILL' },
        (error, stdout) => (error === null ? resolve(stdout) : reject(new Error(`${error.message}\n${stdout}`))),
      );
    });
  }
}

/** What the program prints if the actor and the task ran on worker threads. */
export const OUTPUT = '{"total":42,"square":49,"onThreads":true}\n';

/**
 * Returns a program with an actor on a thread and a compute task. It has no top-level await, so it also compiles to
 * CommonJS.
 *
 * @param suffix The extension in relative imports.
 */
export const program = (suffix: string): Files => ({
  'src/rate.ts': 'export const rate = 2;',
  'src/actors.ts': `
    import { isMainThread } from 'node:worker_threads';
    import { defineActor } from 'troupe';
    import { rate } from './rate${suffix}';
    export const Counter = defineActor(import.meta, 'Counter', {
      init: (start: number) => ({ total: start }),
      on: { add: async (state, by: number) => ({ total: (state.total += rate * by), isMainThread }) },
    });`,
  'src/tasks.ts': `
    import { isMainThread } from 'node:worker_threads';
    import { defineTask } from 'troupe';
    export const square = defineTask(import.meta, 'square', (n: number) => ({ square: n * n, isMainThread }));`,
  'src/run.ts': `
    import { createSystem } from 'troupe';
    import { Counter } from './actors${suffix}';
    import { square } from './tasks${suffix}';
    export async function run(): Promise<string> {
      await using system = await createSystem({ nodes: 1 });
      const counter = await system.spawn(Counter, 2, { node: 'n1' });
      const [added, squared] = [await counter.ask.add(20), await system.compute(square, 7)];
      const onThreads = !added.isMainThread && !squared.isMainThread;
      return JSON.stringify({ total: added.total, square: squared.square, onThreads }) + '\\n';
    }`,
  'src/main.ts': `
    import { run } from './run${suffix}';
    void run().then((output) => process.stdout.write(output));`,
});

/** The program with `.js` suffixes, a path alias and an enum, none of which Node.js supports without a loader. */
export const NEEDS_LOADER: Files = {
  ...program('.js'),
  'tsconfig.json': JSON.stringify({ compilerOptions: { target: 'es2024', paths: { '@app/*': ['./src/*'] } } }),
  'src/rate.ts': "import { Rate } from '@app/rates.js'; export const rate: number = Rate.Double;",
  'src/rates.ts': 'export enum Rate { Single = 1, Double }',
};

/** The program, followed by a Raft group (whose actors are Troupe's own) and a module that is passed by URL. */
export const WITH_RAFT: Files = {
  ...program('.ts'),
  'src/store.ts': `
    import { defineRaft, keyValue } from 'troupe/raft';
    export const Store = defineRaft(import.meta, 'Store', keyValue());`,
  'src/main.ts': `
    import { createSystem } from 'troupe';
    import { KeyValueStore, start } from 'troupe/raft';
    import { Counter } from './actors.ts';
    import { run } from './run.ts';
    import { Store } from './store.ts';
    const options = { definitions: new URL('./actors.js', import.meta.url) };
    const load = new Function('url', 'return import(url)');
    void run().then(async (output) => {
      await using system = await createSystem({ nodes: 1 });
      await using group = await start(system, { machine: Store, nodes: ['n1'], storage: 'memory' });
      using store = new KeyValueStore(group);
      await store.put('output', output);
      const isShared = process.argv.includes('--no-url') || (await load(options.definitions)).Counter === Counter;
      if (isShared) process.stdout.write((await store.get('output')).value);
    });`,
};
