/** Finds, reads and compiles the application's modules. The results are cached, because every incarnation needs them. */
import { readFileSync } from 'node:fs';
import { createRequire, isBuiltin, stripTypeScriptTypes } from 'node:module';
import { fileURLToPath, pathToFileURL } from 'node:url';
import vm from 'node:vm';
import { initSync, parse } from 'cjs-module-lexer';
import type { AnyFunction } from '../guards/guards.ts';
import { isTroupeModule } from '../processes/application-actors.ts';
import { needsTranspiling, transpileForImport, transpileForRequire } from './transpile.ts';

const TROUPE_SPECIFIER = /^(troupe|@troupe\/[^/]+)(\/|$)/;
const COMMONJS_VARIABLES = ['exports', 'require', 'module', '__filename', '__dirname'];

/** The result of resolving a specifier. */
export interface Target {
  readonly url: string;
  /** Whether all threads use the real module: a built-in module, a native addon or a part of Troupe. */
  readonly isShared: boolean;
}

export interface Source {
  readonly text: string;
  /** Evaluates a CommonJS module or a JSON file. Undefined for an ES module. */
  readonly wrapper: AnyFunction | undefined;
  exportNames?: readonly string[];
}

type Importer = (specifier: string, parent: string) => Promise<vm.Module>;

export class ModuleSources {
  private readonly targets = new Map<string, Target>();
  private readonly sources = new Map<string, Source>();
  private readonly wrappers = new Map<string, AnyFunction | undefined>();
  private readonly importer: Importer;
  /** One file is transpiled at a time, because the hook sees every import. */
  private transpiling: Promise<unknown> = Promise.resolve();

  /** @param importer Implements `import()` in CommonJS modules. */
  constructor(importer: Importer) {
    this.importer = importer;
  }

  resolve(by: 'import' | 'require', specifier: string, parent: string): Target {
    const key = `${by} ${specifier} ${parent}`;
    let target = this.targets.get(key);
    if (target === undefined) {
      const url =
        by === 'import' || isBuiltin(specifier)
          ? import.meta.resolve(specifier, parent)
          : pathToFileURL(createRequire(parent).resolve(specifier)).href;
      const isScript = url.startsWith('file:') && !/\.(node|wasm)$/.test(url);
      target = { url, isShared: !isScript || TROUPE_SPECIFIER.test(specifier) || isTroupeModule(url) };
      this.targets.set(key, target);
    }
    return target;
  }

  /** Like `get`, for a module that is imported. */
  async load(url: string): Promise<Source> {
    if (!this.sources.has(url) && needsTranspiling(url)) {
      const compile = async (): Promise<unknown> =>
        this.sources.set(url, this.compile(url, await transpileForImport(url)));
      await (this.transpiling = this.transpiling.then(compile, compile));
    }
    return this.get(url);
  }

  get(url: string): Source {
    const source = this.sources.getOrInsertComputed(url, () => this.compile(url));
    return source;
  }

  /** Returns the function that `require` evaluates. An ES module has one only if a loader, such as tsx, converts it. */
  wrapperOf(url: string): AnyFunction | undefined {
    if (!this.wrappers.has(url))
      this.wrappers.set(url, this.get(url).wrapper ?? this.wrap(url, transpileForRequire(url)));
    return this.wrappers.get(url);
  }

  /** Returns the names that an ES module can import from a CommonJS module, as Node.js detects them. */
  exportNames(url: string, source: Source = this.get(url)): readonly string[] {
    if (source.exportNames !== undefined) return source.exportNames;
    initSync();
    const { exports, reexports } = parse(source.text);
    // Assigned first, because re-exports can form a cycle.
    source.exportNames = exports;
    for (const specifier of reexports)
      try {
        const target = this.resolve('require', specifier, url);
        if (!target.isShared) exports.push(...this.exportNames(target.url));
      } catch {
        // Node.js also ignores a re-export that is missing or is not CommonJS.
      }
    return exports;
  }

  /** Compiles a file of a simulated disk. It is not cached, because it differs between processes. */
  compileWritten(url: string, text: string): Source {
    return this.compile(url, /\.[cm]?ts$/.test(url) ? stripTypeScriptTypes(text) : text);
  }

  private compile(url: string, code = needsTranspiling(url) ? transpileForRequire(url) : undefined): Source {
    const filename = fileURLToPath(url);
    let text = (code ?? readFileSync(filename, 'utf8')).replace(/^\uFEFF/, '');
    if (filename.endsWith('.json')) text = `module.exports = JSON.parse(${JSON.stringify(text)});`;
    return { text, wrapper: /\.m[jt]s$/.test(filename) ? undefined : this.wrap(url, text) };
  }

  private wrap(url: string, text: string): AnyFunction | undefined {
    const filename = fileURLToPath(url);
    try {
      const options = { filename, importModuleDynamically: (specifier: string) => this.importer(specifier, url) };
      return vm.compileFunction(text, COMMONJS_VARIABLES, options) as AnyFunction;
    } catch (error) {
      if (/\.c[jt]s$/.test(filename)) throw error;
      // It has the syntax of an ES module, or an error that compiling it as one will report.
      return undefined;
    }
  }
}
