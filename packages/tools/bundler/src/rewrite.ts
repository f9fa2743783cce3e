/** Rewrites the places where a module names itself or another module by URL. See `thread-modules.ts`. */
import { existsSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, resolve } from 'node:path';
import { moduleHashes } from '@troupe/replication/internal';
import { bundleError } from './errors.ts';
import { owningPackage } from './owning-package.ts';
import { SourceEditor } from './source-editor.ts';
import { registrationCode, resolverCode } from './thread-modules.ts';

/** The part of a build that differs between bundlers. */
export interface Build {
  /** An expression for the URL of the running output file. */
  readonly chunkUrl: string;
  /** Whether thread modules are loaded through stubs. */
  readonly usesStubs: boolean;
  /** Adds a thread module to the build, and returns its output path. */
  add(source: string): string;
  /** Makes a change of another file repeat this transform. */
  watch?(source: string): void;
}

const MODULE_URL = String.raw`new URL\(\s*(' *'),\s*import\.meta\.url,?\s*\)`;
/** The options of Troupe that take the URL of a module. */
const URL_OPTION = String.raw`\b(?:definitions|tracing)(?:\s*:\s*URL)?\s*[:=]\s*`;
/** Packages with native code, which cannot be bundled. */
const NATIVE: ReadonlySet<string> = new Set(['lmdb']);

/** Returns the rewritten code, or `undefined` if the module needs no change. @throws TROUPE_BUNDLE */
export function rewrite(code: string, file: string, build: Build): string | undefined {
  const { name = '' } = owningPackage(file);
  const isTroupe = name === 'troupe' || name.startsWith('@troupe/');
  const mayDefine = /\bdefine[A-Z]|\b(definitions|tracing)\b/.test(code) && code.includes('import.meta');
  if (!isTroupe && !mayDefine && name !== 'piscina') return undefined;
  const rewriter = new Rewriter(code, file, build);
  if (isTroupe) rewriter.troupe();
  else if (name === 'piscina') rewriter.piscina();
  else rewriter.application();
  return rewriter.result();
}

class Rewriter {
  readonly #editor: SourceEditor;
  readonly #file: string;
  readonly #build: Build;
  /** Function declarations to append. They are hoisted, so the existing lines do not move. */
  readonly #functions = new Set<string>();
  #hashes: string | undefined;

  constructor(code: string, file: string, build: Build) {
    this.#editor = new SourceEditor(code, file.endsWith('x'));
    this.#file = file;
    this.#build = build;
  }

  application(): void {
    // The main thread imports this module too. It has to get the copy in its own bundle, which shares its definitions.
    this.#editor.replace(new RegExp(`(?<=${URL_OPTION})${MODULE_URL}`), (literal) =>
      this.#url(literal, this.#build.usesStubs),
    );
    this.#editor.replace(/(?<=\(\s*)import\.meta(?=\s*,)/, () => this.#meta(true));
  }

  troupe(): void {
    this.#editor.replace(new RegExp(MODULE_URL), (literal) => this.#url(literal, false));
    // A bundle is one copy of Troupe in any format, so it needs no CommonJS detection. webpack would fold this check to
    // true in an ES module, without defining the variable.
    this.#editor.replace(/\btypeof __filename\b/, () => "'undefined'");
    this.#editor.replace(/\bimport\.meta(?=\.url\b|\s*,)/, () => this.#meta());
    this.#editor.replace(/(?<![.\w])import(?=\(\s*[^\s'])/, () => this.#runtimeImport());
    this.#editor.replace(/(?<![.\w])import(?=\(\s*(' *')\s*\))/, (literal) =>
      this.#staysExternal(literal.slice(1, -1)) ? this.#runtimeImport() : undefined,
    );
  }

  /** The compute pool's library starts its threads from a file next to its own. */
  piscina(): void {
    this.#editor.replace(/__dirname, (' *')/, (literal) => {
      const url = this.#url(`'./${literal.slice(1)}`, false);
      this.#functions.add(
        `function $troupePath() { return process.getBuiltinModule('node:url').fileURLToPath(${url}); }`,
      );
      return '$troupePath()';
    });
    // piscina then loads tasks with import(), and runs without its optional native addon.
    this.#editor.replace(/(?<=__importStar\()require\((s|' *')\)/, (argument) =>
      argument === 's' || argument.includes('@napi-rs/nice') ? 'undefined' : undefined,
    );
  }

  result(): string | undefined {
    const code = this.#editor.result();
    return code && [code, ...this.#functions, resolverCode(this.#build.chunkUrl), ''].join('\n');
  }

  #meta(isApplication = false): string {
    const path = JSON.stringify(this.#build.add(this.#file));
    this.#hashes ??= JSON.stringify(isApplication ? this.#hashSource() : 0);
    const meta = `{ url: $troupeFile(${path}).href, hashes: ${JSON.stringify(this.#hashes)} }`;
    this.#functions.add(`function $troupeId() { return ${meta}; }`);
    return '$troupeId()';
  }

  /** The fingerprints of replicated handlers come from the source files, so minifying does not change them. */
  #hashSource(): unknown {
    const { hashes, files } = moduleHashes(this.#file);
    for (const file of files.keys()) this.#build.watch?.(file);
    return hashes;
  }

  /** Returns an expression for the URL of the module that a string literal names. */
  #url(literal: string, registers: boolean): string | undefined {
    const specifier = literal.slice(1, -1);
    if (!/^(?!\w+:|\/).+\.[cm]?[jt]sx?$/.test(specifier)) return undefined;
    const named = resolve(dirname(this.#file), specifier);
    const source = [named, named.replace(/js(x?)$/, 'ts$1')].find((path) => existsSync(path));
    if (source === undefined)
      throw bundleError(`Cannot bundle ${this.#file}: it names ${named}, which does not exist.`);
    const path = this.#build.add(source);
    const name = `$troupeUrl${this.#functions.size}`;
    const registration = registers ? registrationCode(path, source) : '';
    this.#functions.add(`function ${name}() { ${registration} return $troupeFile(${JSON.stringify(path)}); }`);
    return `${name}()`;
  }

  /** Returns the name of a function that imports a module without the bundler's involvement. */
  #runtimeImport(): string {
    this.#functions.add('function $tload(url) { return import(/* webpackIgnore: true */ /* @vite-ignore */ url); }');
    return '$tload';
  }

  /** Native packages and optional peer dependencies that are not installed must not fail the build. */
  #staysExternal(specifier: string): boolean {
    if (NATIVE.has(specifier)) return true;
    if (!Object.hasOwn(owningPackage(this.#file).peerDependencies ?? {}, specifier)) return false;
    const folders = createRequire(this.#file).resolve.paths(specifier) ?? [];
    return !folders.some((folder) => existsSync(resolve(folder, specifier)));
  }
}
