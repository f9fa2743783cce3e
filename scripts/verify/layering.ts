/**
 * Enforces ARCHITECTURE.md: packages import only lower layers, cores are pure, packages use only each other's exports,
 * and each package.json and tsconfig.json matches the imports.
 */
import { builtinModules } from 'node:module';
import { posix } from 'node:path';
import { isTestMaterial, type Member, type Package, type SourceFile, splitSourcePath } from '../workspace.ts';
import type { Finding } from './finding.ts';
import {
  type Architecture,
  folderRefusal,
  groupRefusal,
  innerRefusal,
  LAYERS_PATH,
  layerOf,
  layerOfFile,
  refusal,
} from './layers.ts';
import { type ModuleFacts, readModuleFacts, type Use } from './module-facts.ts';

export interface LayeringInput {
  readonly architecture: Architecture;
  readonly packages: readonly Package[];
  /** The private workspace members: examples, benchmarks and integration tests. */
  readonly members: readonly Member[];
  /** The root's dev dependencies, which tests and members may also import. */
  readonly tools: readonly string[];
}

/** A test or an injected bug may start a system, load a simulation and use the shared set-up. Fixtures may not, because they are compiled with their package. */
const FOR_TESTS: readonly string[] = ['troupe', '@troupe/simulations', '@troupe/test'];

export function checkLayering(input: LayeringInput): Finding[] {
  return [
    ...input.packages.flatMap((pack) => new PackageCheck(pack, input).run()),
    ...input.members.flatMap((member) => member.sources.flatMap((source) => checkMember(member, source, input))),
  ];
}

class PackageCheck {
  readonly #pack: Package;
  readonly #input: LayeringInput;
  readonly #findings: Finding[] = [];

  constructor(pack: Package, input: LayeringInput) {
    this.#pack = pack;
    this.#input = input;
  }

  run(): Finding[] {
    if (layerOf(this.#input.architecture, this.#pack.id) === undefined) {
      this.#found(LAYERS_PATH, undefined, `gives ${this.#pack.id} no layer: add it to one`);
    }
    const [, group = '', name] = this.#pack.folder.split('/');
    if (name !== undefined && !this.#input.architecture.groups.includes(group))
      this.#found(LAYERS_PATH, undefined, `does not list the group ${group}: add it at its position in the order`);
    for (const source of this.#pack.sources) this.#checkSource(source);
    this.#checkReferences();
    return this.#findings;
  }

  #checkSource(source: SourceFile): void {
    const isTest = isTestMaterial(source.path);
    const facts = readModuleFacts(source.path, source.text);
    for (const use of facts.imports) this.#checkImport(source, use, isTest);
    if (!isTest) this.#checkPurity(source, facts);
    const { id, sources } = this.#pack;
    const hasCore = sources.some(({ path }) => splitSourcePath(path)?.module.startsWith('core/'));
    const hasFolders = hasCore && layerOf(this.#input.architecture, id)?.hosted !== undefined;
    if (hasFolders && !/^(index\.ts$|(core|service|sim)\/)/.test(splitSourcePath(source.path)?.module ?? ''))
      this.#found(source.path, undefined, 'is in a protocol package: move it to core/, service/ or sim/');
  }

  #checkImport(source: SourceFile, use: Use, isTest: boolean): void {
    const specifier = use.what;
    if (specifier === '' || specifier.startsWith('node:')) return;
    const problems = isRelative(specifier)
      ? this.#relativeProblems(source, specifier, isTest)
      : builtinModules.includes(specifier)
        ? [`expected node:${specifier}, got ${specifier}`]
        : this.#packageProblems(source.path, specifier, isTest);
    for (const problem of problems) if (problem !== undefined) this.#found(source.path, use.line, problem);
  }

  #relativeProblems(source: SourceFile, specifier: string, isTest: boolean): (string | undefined)[] {
    const target = posix.join(posix.dirname(source.path), specifier);
    if (specifier.startsWith('/') || !target.startsWith(`${this.#pack.folder}/`))
      return [`${specifier} leaves the package: import other packages by name`];
    if (!/\.(ts|json)$/.test(specifier)) return [`expected a relative import that ends in .ts, got ${specifier}`];
    if (isTest) return [];
    if (isTestMaterial(target)) return [`ships, and imports ${specifier}, which does not`];
    const { id, folder } = this.#pack;
    const below = (path: string): string => posix.relative(`${folder}/src`, path);
    const { architecture } = this.#input;
    return [
      folderRefusal(architecture, source.path, target),
      innerRefusal(architecture.inner[id] ?? [], below(source.path), below(target)),
    ];
  }

  #packageProblems(path: string, specifier: string, isTest: boolean): (string | undefined)[] {
    const name = packageOf(specifier);
    const sibling = this.#input.packages.find((other) => other.manifest.name === name);
    if (sibling?.id === this.#pack.id) return ['imports itself by name: use a relative path'];
    if (FOR_TESTS.includes(name) && /\.(test|bug)\.ts$/.test(path)) return [checkEntry(sibling, specifier)];
    const { architecture } = this.#input;
    const entry = sibling?.manifest.exports?.[`.${specifier.slice(name.length)}`] ?? './src/index.ts';
    const why =
      sibling &&
      (refusal(architecture, this.#pack.id, sibling.id) ??
        groupRefusal(architecture, this.#pack.folder, sibling.folder) ??
        (isTest ? undefined : folderRefusal(architecture, path, posix.join(sibling.folder, entry))));
    return [
      why && `may not import ${specifier}: ${why}`,
      checkEntry(sibling, specifier),
      sibling || isTest ? undefined : this.#externalProblem(path, name),
      this.#declares(name, isTest) ? undefined : `imports ${name}, which its package.json does not declare`,
    ];
  }

  #externalProblem(path: string, name: string): string | undefined {
    const { architecture } = this.#input;
    if (layerOfFile(architecture, path)?.pure !== true) return undefined;
    if (architecture.externals[this.#pack.id]?.includes(name) === true) return undefined;
    return `is a core and may not import ${name}: take it through an interface`;
  }

  #checkPurity(source: SourceFile, facts: ModuleFacts): void {
    const layer = layerOfFile(this.#input.architecture, source.path);
    const each = (uses: readonly Use[], problem: (what: string) => string) => {
      for (const use of uses) this.#found(source.path, use.line, problem(use.what));
    };
    if (layer?.timeless === true) {
      const timers = facts.imports.filter((use) => /^node:(timers|perf_hooks)\b/.test(use.what));
      each(
        [...facts.timing, ...timers],
        (what) => `the ${layer.layer} layer takes time and randomness from its host, not ${what}`,
      );
    }
    const { globals, hosts } = this.#input.architecture;
    if (layer === undefined || !(layer.pure || layer.timeless) || hosts.some((path) => source.path.startsWith(path)))
      return;
    const is = `the ${layer.layer} layer ${layer.pure ? 'is pure' : 'gets all I/O from its host'} and may not`;
    const builtins = facts.imports.filter((use) => use.what.startsWith('node:'));
    const computed = facts.imports.filter((use) => use.what === '');
    each(builtins, (what) => `${is} import ${what}: take it through an interface`);
    each(computed, () => `${is} use a computed import`);
    if (layer.pure)
      each(
        facts.async,
        (what) =>
          `the ${layer.layer} layer is synchronous and may not use ${what}: leave asynchronous work to the host`,
      );
    const world = facts.world.filter((use) => globals[this.#pack.id]?.includes(use.what) !== true);
    each(world, (what) => `${is} use ${what}: take it through an interface`);
  }

  #declares(name: string, isTest: boolean): boolean {
    const { dependencies = {}, devDependencies = {}, peerDependencies = {} } = this.#pack.manifest;
    if (name in dependencies || name in peerDependencies) return true;
    return isTest && (name in devDependencies || this.#input.tools.includes(name));
  }

  #checkReferences(): void {
    const { folder, manifest, references } = this.#pack;
    const used = { ...manifest.dependencies, ...manifest.peerDependencies };
    const siblings = this.#input.packages.filter((other) => other.manifest.name in used);
    const expected = siblings.map((sibling) => sibling.id).sort();
    if (expected.join() !== [...references].sort().join()) {
      const got = references.join(', ');
      const problem = `expected references to its dependencies (${expected.join(', ')}), got (${got})`;
      this.#found(`${folder}/tsconfig.json`, undefined, problem);
    }
  }

  #found(path: string, line: number | undefined, problem: string): void {
    this.#findings.push(line === undefined ? { path, problem } : { path, line, problem });
  }
}

/** Private members have no layer, but must declare their dependencies and import them by public name. */
function checkMember({ folder, manifest }: Member, source: SourceFile, { packages, tools }: LayeringInput): Finding[] {
  // The models of components test the private modules of packages.
  if (source.path.startsWith('test/simulations/')) return [];
  const problemOf = (what: string): string | undefined => {
    if (isRelative(what)) {
      const isWithin = posix.join(posix.dirname(source.path), what).startsWith(`${folder}/`);
      return isWithin ? undefined : `${what} leaves ${folder}: import packages by name`;
    }
    const name = packageOf(what);
    // A computed import has an empty name.
    if (name === '' || name.startsWith('node:')) return undefined;
    const isForTest = name === '@troupe/test' && source.path.endsWith('.test.ts');
    if (!(name in (manifest.dependencies ?? {}) || tools.includes(name) || isForTest))
      return `imports ${name}, which ${folder}/package.json does not declare`;
    return checkEntry(
      packages.find((pack) => pack.manifest.name === name),
      what,
    );
  };
  return readModuleFacts(source.path, source.text).imports.flatMap(({ what, line }) => {
    const problem = problemOf(what);
    return problem === undefined ? [] : [{ path: source.path, line, problem }];
  });
}

/** Checks that an import uses one of the package's exports. */
function checkEntry(pack: Package | undefined, specifier: string): string | undefined {
  if (pack === undefined) return undefined;
  const entry = `.${specifier.slice(pack.manifest.name.length)}`;
  const target = pack.manifest.exports?.[entry];
  if (target !== undefined && target !== null) return undefined;
  const entries = Object.entries(pack.manifest.exports ?? {}).filter(([, path]) => path !== null);
  return `${specifier} is not an entry point of ${pack.manifest.name}, which has ${entries.map(([name]) => name).join(', ')}`;
}

function isRelative(specifier: string): boolean {
  return /^\.{0,2}\//.test(specifier);
}

function packageOf(specifier: string): string {
  return specifier
    .split('/')
    .slice(0, specifier.startsWith('@') ? 2 : 1)
    .join('/');
}
