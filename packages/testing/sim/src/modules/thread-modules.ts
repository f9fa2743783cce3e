/**
 * One simulated thread's copies of the application's modules and their libraries. Node's own loader evaluates a module
 * once and never frees it, so the copies are `vm` modules. They are linked between events and evaluated in an event.
 */
import { createRequire } from 'node:module';
import { dirname, posix } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import v8 from 'node:v8';
import vm from 'node:vm';
import { currentProcess } from '@troupe/actors/host';
import type { RegistryScope } from '@troupe/protocol/internal';
import type { SimHost } from '../actors/nodes/sim-host.ts';
import type { FileTree } from '../disk/file-tree.ts';
import { simError } from '../errors.ts';
import { countIn } from '../evidence.ts';
import type { AnyFunction } from '../guards/guards.ts';
import type { Incarnation } from '../processes/incarnation.ts';
import { ModuleSources, type Source, type Target } from './module-source.ts';
import { readWritten, resolveWritten } from './written-modules.ts';

/** Setting it would start a module twice in the simulations that call the module's start function. */
const ARGV_CAVEAT =
  'process.argv[1] does not name the loaded file. To detect the entry point, use import.meta.main or require.main.';

const sources = new ModuleSources(importOnRunningThread);

/** The growth of the heap after which the modules of dead threads are freed. */
const GARBAGE_BYTES_MAX = 192 * 2 ** 20;
let liveBytes = 0;

/** V8's compilation cache retains `vm` modules. Only its most thorough collection, which a query forces, clears it. */
function freeDeadModules(): void {
  if (v8.getHeapStatistics().used_heap_size < liveBytes + GARBAGE_BYTES_MAX) return;
  v8.queryObjects(ProcessModules);
  liveBytes = v8.getHeapStatistics().used_heap_size;
}

/** Implements `import()`. V8 keeps this callback with compiled code, so it must not refer to one thread. */
function importOnRunningThread(specifier: string, parent: string | vm.Module): Promise<vm.Module> {
  const { modules, host } = currentProcess() as Incarnation;
  return (modules as ProcessModules)
    .of(host)
    .import(specifier, typeof parent === 'string' ? parent : parent.identifier);
}

/** Without its flag, `import.meta.resolve` ignores the second argument. */
function resolvesFromParent(): boolean {
  const [folder, file] = import.meta.url.split('/').slice(-2);
  try {
    return (
      import.meta.resolve(`./${folder}/${file}`, `${posix.dirname(posix.dirname(import.meta.url))}/`) ===
      import.meta.url
    );
  } catch {
    return false;
  }
}

/** The modules of one incarnation. */
export class ProcessModules {
  /** The modules that any of its threads has loaded. */
  private readonly urls = new Set<string>();
  private readonly threads = new Map<object, ThreadModules>();

  /** @throws TROUPE_SIM_DEFINITION if Node.js was started without `vm` modules. */
  constructor() {
    if (vm.SourceTextModule !== undefined && resolvesFromParent()) return;
    throw simError(
      'TROUPE_SIM_DEFINITION',
      'Cannot load modules for a simulated process on this thread. Use troupe sim or simTest, or start Node.js with --experimental-vm-modules --experimental-import-meta-resolve.',
    );
  }

  of({ thread }: SimHost): ThreadModules {
    const modules = this.threads.getOrInsertComputed(thread, () => new ThreadModules(thread as SimHost, this.urls));
    return modules;
  }
}

export class ThreadModules implements RegistryScope {
  private readonly host: SimHost;
  private readonly urls: Set<string>;
  private readonly imported = new Map<string, Promise<vm.Module>>();
  /** By file name, as in `require.cache`. */
  private readonly required: Record<string, { exports: unknown }> = Object.create(null);
  private entry: string | undefined = undefined;

  constructor(host: SimHost, urls: Set<string>) {
    this.host = host;
    this.urls = urls;
  }

  isPrivate(key: string): boolean {
    return this.urls.has(key.split('#', 1)[0] as string);
  }

  /** Evaluates a module as the entry point of the process, and returns its exports. */
  async runEntry(url: string): Promise<object> {
    this.entry = this.host.cluster.loop.unguarded(() => sources.resolve('import', url, url)).url;
    return (await this.import(url)).namespace;
  }

  async import(specifier: string, parent = specifier): Promise<vm.Module> {
    const { host } = this;
    const module = await new Promise<vm.Module>((resolve) =>
      host.cluster.loop.block(async () => {
        freeDeadModules();
        const linking = this.link(specifier, parent);
        await Promise.allSettled([linking]);
        host.cluster.plan(host, host.world.now, 'import', () => {
          host.cluster.loop.disturb();
          resolve(linking);
        });
      }),
    );
    await module.evaluate();
    return module;
  }

  private async link(specifier: string, parent: string): Promise<vm.Module> {
    const module = await this.find(specifier, parent);
    if (module.status === 'unlinked') await module.link((next, { identifier }) => this.find(next, identifier));
    return module;
  }

  private find(specifier: string, parent: string): Promise<vm.Module> {
    const target = sources.resolve('import', specifier, parent);
    const module = this.imported.getOrInsertComputed(target.url, () => this.create(target));
    return module;
  }

  private async create({ url, isShared }: Target): Promise<vm.Module> {
    if (isShared) {
      const real = await import(url);
      const ofProcess = (name: string): unknown => (name === 'default' ? process : Reflect.get(process, name));
      return synthetic(url, Object.keys(real), url === 'node:process' ? ofProcess : (name) => real[name]);
    }
    this.onLoad(url);
    const source = this.written(url, 'ERR_MODULE_NOT_FOUND') ?? (await sources.load(url));
    const { wrapper, text } = source;
    if (url === this.entry && text.includes('argv[1]'))
      countIn(this.incarnation.environment.evidence.caveats, ARGV_CAVEAT);
    if (wrapper !== undefined)
      return synthetic(url, ['default', ...sources.exportNames(url, source)], (name) =>
        name === 'default' ? this.runCommonJs(url, wrapper) : Object(this.runCommonJs(url, wrapper))[name],
      );
    return new vm.SourceTextModule(text, {
      identifier: url,
      initializeImportMeta: metaInitializer(url, url === this.entry),
      importModuleDynamically: importOnRunningThread,
    });
  }

  private get incarnation(): Incarnation {
    return this.host.cluster.options.process as Incarnation;
  }

  private get files(): FileTree {
    return this.incarnation.disk.files;
  }

  private written(url: string, codeIfDeleted: string): Source | undefined {
    const text = readWritten(this.files, url, codeIfDeleted);
    return text === undefined ? undefined : sources.compileWritten(url, text);
  }

  private runCommonJs(url: string, wrapper: AnyFunction): unknown {
    const filename = fileURLToPath(url);
    const known = this.required[filename];
    if (known !== undefined) return known.exports;
    this.onLoad(url);
    const real = createRequire(url);
    const { loop } = this.host.cluster;
    const findWritten = (specifier: string) => loop.unguarded(() => resolveWritten(this.files, specifier, filename));
    const resolve = (specifier: string, options?: object) =>
      (options === undefined && findWritten(specifier)) || real.resolve(specifier, options);
    const require = (specifier: string): unknown => {
      const written = findWritten(specifier);
      // A registered loader uses real clocks, files and threads.
      const target =
        written === undefined
          ? loop.unguarded(() => sources.resolve('require', specifier, url))
          : { url: pathToFileURL(written).href, isShared: false };
      if (target.isShared) return target.url === 'node:process' ? process : real(specifier);
      const cached = this.required[fileURLToPath(target.url)];
      if (cached !== undefined) return cached.exports;
      const next = loop.unguarded(
        () => this.written(target.url, 'MODULE_NOT_FOUND')?.wrapper ?? sources.wrapperOf(target.url),
      );
      // A `vm` module cannot be linked synchronously, so a required ES module is shared too.
      return next === undefined ? real(specifier) : this.runCommonJs(target.url, next);
    };
    const module = { id: filename, filename, path: dirname(filename), exports: {}, children: [], require };
    this.required[filename] = module;
    Object.assign(require, real, {
      resolve: Object.assign(resolve, real.resolve),
      cache: this.required,
      main: this.entry && this.required[fileURLToPath(this.entry)],
    });
    try {
      wrapper.call(module.exports, module.exports, require, module, filename, module.path);
    } catch (error) {
      delete this.required[filename];
      throw error;
    }
    return module.exports;
  }

  private onLoad(url: string): void {
    this.urls.add(url);
    // A large application takes seconds to load, which must not count as a hung event.
    this.host.cluster.options.watch?.({ origin: 'node', label: () => `${this.host.label} loading ${url}` });
  }
}

function metaInitializer(url: string, main: boolean): (meta: ImportMeta) => void {
  const filename = fileURLToPath(url);
  const resolve = (specifier: string): string => import.meta.resolve(specifier, url);
  return (meta) => void Object.assign(meta, { url, filename, dirname: dirname(filename), main, resolve });
}

function synthetic(identifier: string, names: readonly string[], read: (name: string) => unknown): vm.Module {
  const unique = [...new Set(names)];
  function evaluate(this: vm.SyntheticModule): void {
    for (const name of unique) this.setExport(name, read(name));
  }
  return new vm.SyntheticModule(unique, evaluate, { identifier });
}
