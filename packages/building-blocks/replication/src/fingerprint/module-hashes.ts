/** Hashes the handlers of every replicated definition in a module. A bundle carries the result in place of the source. */
import type { Path } from './bindings.ts';
import { Program } from './program.ts';
import { ANY_KEY, type Expression, type Piece, type Purpose, TROUPE_MODULE, UNKNOWN_ARGUMENT } from './resolver.ts';
import { isOwnFile, readSource, textOf } from './source-files.ts';
import { hashPieces } from './source-hash.ts';

/** The hash of a function, or those of an object's properties. `ANY_KEY` has the hash of all properties that are not listed. */
export type Hashes = number | { readonly [key: string]: Hashes };

export interface ModuleHashes {
  /** By the name of the definition. `ANY_KEY` covers the definitions with a computed name. */
  readonly hashes: Hashes;
  /** The text of each file that they depend on, by path. */
  readonly files: ReadonlyMap<string, string>;
}

const DEFINERS = ['defineRaft', 'definePaxos', 'definePbft', 'defineProtocol', 'defineReplicated'];
/** `create` and `restore` lead to the classes of the state. */
const MACHINE = ['create', 'apply', 'restore'];
const NESTING_MAX = 64;
const DEPTH = 'depth ';
const UNKNOWN: ModuleHashes = { hashes: 0, files: new Map() };

/** A simulation loads a module again for each incarnation. */
const known = new Map<string, ModuleHashes>();

/** @internal Reads a module, and the program's files that it imports. */
export function moduleHashes(path: string): ModuleHashes {
  const before = known.get(path);
  if (before?.files.entries().every(([file, text]) => textOf(file) === text)) return before;
  try {
    const result = hashModule(path);
    if (result !== UNKNOWN) known.set(path, result);
    return result;
  } catch {
    // Generated code can be nested too deeply, for example. The program must still load, and its outcomes are compared.
    return UNKNOWN;
  }
}

function hashModule(path: string): ModuleHashes {
  const root = isOwnFile(path) ? readSource(path) : undefined;
  if (root?.module === undefined) return UNKNOWN;
  const program = new Program(root, root.module);
  const definitions = Map.groupBy(
    DEFINERS.flatMap((name) => program.callsFromRoot(name)).filter(({ node }) => node.arguments.length > 2),
    ({ node, frame }) => program.resolver.constantOf({ node: node.arguments[1] ?? node, frame }) ?? ANY_KEY,
  );
  const hashes = Object.fromEntries(
    Array.from(definitions, ([name, calls]) => {
      const cores = calls.map(({ node, frame }) => ({ node: node.arguments[2] ?? node, frame }));
      return [name, hashDefinition(program, cores)];
    }),
  );
  return { hashes, files: new Map(program.files.values().map((file) => [file.path, file.text])) };
}

/** A path may begin with this key, which tells how many previous versions the running program has. */
export const depthKey = (depth: number): string => `${DEPTH}${depth}`;

/** A condition may select the latest version, as a feature flag does. Each outcome then has hashes of its own. */
function hashDefinition(program: Program, cores: readonly Expression[]): Hashes {
  const general = new Definition(program, cores, undefined);
  const hashes = general.core([]);
  if (!general.hasChoice) return hashes;
  const length = 1 + Math.max(...cores.map((core) => depthOf(program, core)));
  const variants = Array.from({ length }, (_, depth) => [
    depthKey(depth),
    new Definition(program, cores, depth).core([]),
  ]);
  return { ...(hashes as object), ...Object.fromEntries(variants) };
}

/** Returns the most previous versions that the source gives a value. */
function depthOf({ resolver }: Program, value: Expression | undefined): number {
  const path: string[] = [];
  while (value && path.length < NESTING_MAX && resolver.find(value, [...path, ANY_KEY]).keys.has('previous'))
    path.push('previous');
  return path.length;
}

const previousIn = (path: Path): number => path.filter((key) => key === 'previous').length;

/** Returns 0 for code that is not in the source. */
export function hashAt(hashes: Hashes | undefined, [key, ...rest]: Path): number {
  if (typeof hashes !== 'object') return hashes ?? 0;
  if (key?.startsWith(DEPTH) && rest.length > 0) return hashAt(hashes[key] ?? hashes, rest);
  return key === undefined ? 0 : hashAt(hashes[Object.hasOwn(hashes, key) ? key : ANY_KEY], rest);
}

/** The third argument of a definition. If several calls may have defined it, they all count. */
class Definition {
  /** Whether the branches of a condition have different numbers of versions. */
  hasChoice = false;
  readonly #program: Program;
  readonly #cores: readonly Expression[];
  readonly #depth: number | undefined;

  /** @param depth the number of previous versions, if it is known */
  constructor(program: Program, cores: readonly Expression[], depth: number | undefined) {
    this.#depth = depth;
    this.#program = program;
    this.#cores = cores;
  }

  /** Hashes a machine, a table or a protocol. */
  core(path: Path): Hashes {
    if (path.length > NESTING_MAX) return 0;
    return this.#object(path, (key, at) => {
      if (key === 'on' || key === 'writes') return this.#object(at, (_name, handler) => this.#hash(handler));
      if (key === 'uses') return this.#object(at, (_name, part) => this.core(part));
      if (key === 'previous') return this.core(at);
      if (key === 'apply') return this.#hash(...MACHINE.map((method) => [...path, method]));
      return key === 'init' || key === 'migrate' ? this.#hash(at) : 0;
    });
  }

  #object(path: Path, hashOf: (key: string, at: Path) => Hashes): Hashes {
    const any = [...path, ANY_KEY];
    const keys = this.#cores.flatMap((core) => [...this.#program.resolver.find(core, any).keys]);
    if (keys.some((key) => MACHINE.includes(key))) keys.push('apply');
    const entries = Array.from(new Set(keys), (key) => [key, hashOf(key, [...path, key])]);
    return Object.fromEntries([...entries, [ANY_KEY, this.#hash(any)]]);
  }

  #hash(...paths: Path[]): number {
    const found = paths.flatMap((path) =>
      this.#cores.flatMap((core) => this.#program.resolver.find(core, path, this.#purposeOf(path)).pieces),
    );
    const pieces = found.filter((piece) => !this.#isBuiltIn(piece));
    if (pieces.length === 0 || pieces.some(({ text }) => text === UNKNOWN_ARGUMENT)) return 0;
    // The path leaves no trace, so a version keeps its hashes when it becomes `previous`.
    const strip = (piece: Piece): Piece => ({ ...piece, path: withoutEnd(piece.path, paths) });
    return hashPieces(this.#program, pieces.map(strip));
  }

  #purposeOf(searched: Path): Purpose {
    return {
      choose: (consequent, alternate, rest) => {
        const [one, other] = [depthOf(this.#program, consequent), depthOf(this.#program, alternate)];
        if (one === other) return undefined;
        this.hasChoice = true;
        if (this.#depth === undefined) return undefined;
        const depth = this.#depth - previousIn(searched) + previousIn(rest);
        const isDeeper = depth > Math.min(one, other);
        return isDeeper === one > other ? 'consequent' : 'alternate';
      },
    };
  }

  /** The key-value store records its limits itself. */
  #isBuiltIn({ node, frame, text }: Piece): boolean {
    if (node?.type !== 'CallExpression') return text === TROUPE_MODULE;
    return this.#program.resolver.troupeFunctionOf({ node, frame }) === 'keyValue';
  }
}

/** Removes the keys that a search has not used up. Those before them come from the source, as in `tables.bank`. */
function withoutEnd(rest: Path, searched: readonly Path[]): Path {
  const shared = (path: Path): number => {
    let count = 0;
    while (count < Math.min(rest.length, path.length) && rest.at(-1 - count) === path.at(-1 - count)) count++;
    return count;
  };
  return rest.slice(0, rest.length - Math.max(...searched.map(shared)));
}
