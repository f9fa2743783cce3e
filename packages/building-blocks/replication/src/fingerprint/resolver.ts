/**
 * Finds the source that decides the value of an expression, or of one of its properties. It follows variables, imports,
 * object literals and simple factories. Where it cannot tell, the whole expression counts.
 */
import { type Binding, chainOf, type Path, specifierOf, type Value } from './bindings.ts';
import { type SourceFile, TROUPE } from './source-files.ts';
import { branchOf, isFunction, isWithin, type Syntax, usesThis } from './syntax.ts';

/** A call of a function, which gives its parameters their values. */
export interface Frame {
  readonly callee: Syntax;
  readonly call: Syntax;
  readonly caller: Frame | undefined;
  /** The call of an enclosing function. */
  readonly outer: Frame | undefined;
  readonly depth: number;
}

export interface Expression {
  readonly node: Syntax;
  readonly frame?: Frame | undefined;
}

/** A part of the source that decides a value. */
export interface Piece extends Partial<Expression> {
  /** What stands in for a node: the name of a global or of a package, the text of a file, or the key of an assignment. */
  readonly text?: string;
  /** The properties that are read from it. */
  readonly path: Path;
}

/** The result of a search. */
export interface Found {
  readonly pieces: Piece[];
  /** The variables on the way, each with the properties that are read from it. */
  readonly variables: (readonly [Binding, Path])[];
  /** The keys that could take the place of `ANY_KEY`. */
  readonly keys: Set<string>;
}

/** Narrows a search. */
export interface Purpose {
  /** Follows only the objects that an assignment to the last property changes. */
  readonly isAssignment?: boolean;
  /** Returns the branch of a condition that the running program has taken, if that is known. */
  choose?(
    consequent: Expression,
    alternate: Expression | undefined,
    path: Path,
  ): 'consequent' | 'alternate' | undefined;
}

/** What a search needs to know about the whole program. */
export interface Surroundings {
  /** Returns undefined for an installed package. */
  importedBy(node: Syntax, specifier: string): SourceFile | undefined;
  callsOf(callee: Syntax): readonly Syntax[];
  /** Returns the code that changes a variable while the program loads. */
  changesOf(binding: Binding, path: Path): readonly Syntax[];
  global(name: string): Binding;
}

/** No object has it, so a search for it passes every key. */
export const ANY_KEY = '\0';
/** The text of a piece for a parameter that gets its value from outside the files. */
export const UNKNOWN_ARGUMENT = 'argument';
/** The text of a piece for any of Troupe's modules. */
export const TROUPE_MODULE = 'module troupe';

const PATH_MAX = 96;
const DEPTH_MAX = 8;
/** Troupe's functions whose result has the handlers of their first argument. */
const WRAPPERS = /^(replicated|protocol|versioned|withSnapshots)$/;
/** The functions with which compilers to CommonJS import a module. */
const INTEROP = /^(__importStar|__importDefault|__toESM)$/;

export const startsWith = (path: Path, prefix: Path): boolean => prefix.every((key, at) => key === path[at]);

export class Resolver {
  readonly program: Surroundings;
  readonly #callees = new Map<Frame | undefined, Map<Syntax, readonly Piece[]>>();
  readonly #frames = new Map<Piece, Frame>();

  constructor(program: Surroundings) {
    this.program = program;
  }

  find({ node, frame }: Expression, path: Path = [], purpose: Purpose = {}): Found {
    const search = new Search(this, purpose);
    search.select(node, frame, path);
    return search;
  }

  calleesOf({ node, frame }: Expression): readonly Piece[] {
    const known = this.#callees.getOrInsertComputed(frame, () => new Map());
    // The empty list ends a cycle.
    if (!known.has(node)) known.set(node, []).set(node, this.find({ node: node.callee, frame }).pieces);
    return known.get(node) as readonly Piece[];
  }

  /** Returns the name of the function of Troupe that a call runs, if it runs one. */
  troupeFunctionOf(call: Expression): string | undefined {
    return this.calleesOf(call)
      .find(({ text }) => text === TROUPE_MODULE)
      ?.path.at(-1);
  }

  /** Returns the value of a constant string. */
  constantOf(expression: Expression): string | undefined {
    const [only, other] = this.find(expression).pieces;
    return other === undefined && only?.path.length === 0 && only.node?.type.endsWith('Literal')
      ? only.node.name
      : undefined;
  }

  /** Returns the expression that a call returns, if its function has only one. */
  resultOf(call: Expression): Expression | undefined {
    const [only, other] = this.calleesOf(call);
    const callee = only?.node;
    const depth = (call.frame?.depth ?? 0) + 1;
    if (!only || other || !callee || only.path.length > 0 || !isFunction(callee) || depth > DEPTH_MAX) return undefined;
    if (callee.generator || (callee.async && call.node.parent?.type !== 'AwaitExpression')) return undefined;
    const [result, another] = callee.body.type === 'BlockStatement' ? returnsIn(callee.body) : [callee.body];
    if (!result || another || branchOf(result)) return undefined;
    const frame = { callee, call: call.node, caller: call.frame, outer: only.frame, depth };
    return { node: result, frame: this.#frames.getOrInsert(only, frame) };
  }
}

function returnsIn(node: Syntax): Syntax[] {
  if (node.type === 'ReturnStatement') return [node.argument ?? node];
  return node.children.flatMap((child) => (isFunction(child) ? [] : returnsIn(child)));
}

class Search implements Found {
  readonly pieces: Piece[] = [];
  readonly variables: (readonly [Binding, Path])[] = [];
  readonly keys = new Set<string>();
  readonly #resolver: Resolver;
  readonly #purpose: Purpose;
  readonly #seen = new Map<Frame | undefined, Map<Binding, Set<string>>>();
  /** The variables that are being followed, with the length of the path at each. */
  readonly #active = new Map<Binding, number>();

  constructor(resolver: Resolver, purpose: Purpose) {
    this.#resolver = resolver;
    this.#purpose = purpose;
  }

  select(expression: Syntax, frame: Frame | undefined, properties: Path): void {
    const [node, path] = chainOf(expression, properties);
    const { type, name } = node;
    const specifier = specifierOf(node);
    if (node.binding) return this.#follow(node.binding, frame, path);
    if (type === 'Identifier') {
      const [global, ...rest] = name === 'globalThis' && path.length > 0 ? path : [`${name}`, ...path];
      this.pieces.push({ text: `global ${global}`, path: rest });
      return this.#follow(this.#resolver.program.global(`${global}`), undefined, rest);
    }
    if (specifier && this.#import(node, { node: specifier, frame }, path)) return;
    if (type === 'AwaitExpression') return this.select(node.argument, frame, path);
    if (type === 'SequenceExpression') return this.select(node.expressions.at(-1) as Syntax, frame, path);
    if (node.operator === '=') return this.select(node.right, frame, path);
    const narrows = path.length > 0 && !(`${path[0]}` in Object.prototype);
    if (narrows && type === 'ObjectExpression') return this.#property(node, frame, path);
    if (narrows && type === 'CallExpression' && this.#call(node, frame, path)) return;
    if (narrows && type === 'ConditionalExpression')
      return this.#branch(node.test, node.consequent, node.alternate, frame, path);
    if (narrows && node.operator === '&&') return this.#branch(node.left, node.right, undefined, frame, path);
    this.pieces.push({ node, frame, path });
  }

  #branch(test: Syntax, consequent: Syntax, alternate: Syntax | undefined, frame: Frame | undefined, path: Path): void {
    const [one, other] = [consequent, alternate].map((node) => node && { node, frame });
    const taken = this.#purpose.choose?.(one as Expression, other, path);
    if (taken === undefined) this.pieces.push({ node: test, frame, path: [] });
    if (taken !== 'alternate') this.select(consequent, frame, path);
    if (taken === undefined) this.pieces.push({ text: 'else', path: [] });
    if (taken !== 'consequent' && alternate !== undefined) this.select(alternate, frame, path);
  }

  #follow(binding: Binding, inner: Frame | undefined, wanted: Path): void {
    let frame = inner;
    while (frame !== undefined && !isWithin(binding.node, frame.callee)) frame = frame.outer;
    // A variable such as `list = list.next` would make the path grow forever.
    const before = this.#active.get(binding);
    const grows = before !== undefined && wanted.length > before && binding.node.parent !== undefined;
    const path = grows || wanted.length > PATH_MAX ? [] : wanted;
    if (path !== wanted) this.pieces.push({ text: 'property', path: wanted });
    const seen = this.#seen.getOrInsertComputed(frame, () => new Map()).getOrInsertComputed(binding, () => new Set());
    if (seen.size === seen.add(JSON.stringify(path)).size) return;
    this.variables.push([binding, path]);
    this.#active.set(binding, path.length);
    for (const value of binding.values) {
      const { to } = value;
      const at = path.indexOf(ANY_KEY);
      if (at >= 0 && to.length > at && startsWith(to, path.slice(0, at))) this.keys.add(to[at] as string);
      if (startsWith(path, to)) this.#value(value, frame, [...value.from, ...path.slice(to.length)]);
      else if (startsWith(to, path)) {
        this.pieces.push({ text: `key ${to.slice(path.length)}`, path: [] });
        this.#value(value, frame, value.from);
      }
    }
    if (before === undefined) this.#active.delete(binding);
    else this.#active.set(binding, before);
    for (const node of this.#resolver.program.changesOf(binding, path)) this.pieces.push({ node, frame, path: [] });
  }

  #value({ node, argument }: Value, frame: Frame | undefined, path: Path): void {
    if (argument === undefined) return this.select(node, frame, path);
    const isKnown = frame?.callee === node;
    const calls = isKnown ? [frame.call] : this.#resolver.program.callsOf(node);
    const caller = isKnown ? frame.caller : undefined;
    if (calls.length === 0) this.pieces.push({ text: UNKNOWN_ARGUMENT, path: [`${argument}`, ...path] });
    for (const call of calls) {
      const given = call.arguments[argument];
      const isPlain = argument >= 0 && !call.arguments.some((each) => each === node || each.type === 'SpreadElement');
      if (!isPlain) this.pieces.push({ node: call, frame: isKnown ? caller : frame, path: [`${argument}`, ...path] });
      else if (given) this.select(given, caller, path);
    }
  }

  /** A package counts by its name, so its upgrade is no edit. Returns false if the specifier is not a constant. */
  #import(node: Syntax, named: Expression, wanted: Path): boolean {
    const specifier = this.#resolver.constantOf(named);
    if (specifier === undefined) return false;
    const isPromise = node.type === 'ImportExpression' && node.parent?.type !== 'AwaitExpression';
    const path = isPromise ? [] : wanted;
    const file = this.#resolver.program.importedBy(node, specifier);
    if (file?.module === undefined) {
      const text = file?.text ?? (TROUPE.test(specifier) ? TROUPE_MODULE : `module ${specifier}`);
      this.pieces.push({ text, path: wanted });
      return true;
    }
    this.#follow(file.module.exports, undefined, path);
    const isCommonJs = !file.module.tree.statements.some(({ type }) => type.startsWith('Export'));
    const hasDefault = file.module.exports.values.some(({ to }) => to[0] === 'default');
    if (isCommonJs && !hasDefault && path[0] === 'default') this.#follow(file.module.exports, undefined, path.slice(1));
    return true;
  }

  #property(object: Syntax, frame: Frame | undefined, path: Path): void {
    const [first, ...rest] = path;
    for (const property of object.properties.toReversed()) {
      const { name, value, argument, kind } = property;
      // An assignment to a copy leaves the original unchanged.
      if (argument && rest.length === 0 && this.#purpose.isAssignment) continue;
      if (argument || name === '__proto__') this.select(argument ?? value, frame, path);
      else if (name === undefined) this.pieces.push({ node: property, frame, path });
      else if (first === ANY_KEY) this.keys.add(name);
      else if (name === first) {
        this.select(value, frame, rest);
        if (this.pieces.some(({ node }) => node && isFunction(node) && usesThis(node)))
          this.pieces.push({ node: object, frame, path: [] });
        if (kind === 'init') return;
      }
    }
  }

  /** Returns false if the call's result is unclear. */
  #call(node: Syntax, frame: Frame | undefined, path: Path): boolean {
    const [first, second] = node.arguments;
    const [root, method] = chainOf(node.callee);
    const name = root.type === 'Identifier' ? [root.name, ...method].join('.') : '';
    const wrapper = this.#resolver.troupeFunctionOf({ node, frame }) ?? '';
    if (first && (name === 'Object.freeze' || INTEROP.test(name))) this.select(first, frame, path);
    else if (first && WRAPPERS.test(wrapper)) {
      const isVariant = path[0] === 'definition';
      const inner = isVariant ? path.slice(1) : path;
      const isOfVersion = inner[0] === 'previous' || inner[0] === 'migrate';
      const options = wrapper === 'versioned' ? second : first;
      if (options && !isVariant && (isOfVersion || (inner[0] === ANY_KEY && options !== first)))
        this.select(options, frame, inner);
      if (!isOfVersion) this.select(first, frame, inner);
    } else {
      const result = this.#resolver.resultOf({ node, frame });
      if (result === undefined) return false;
      this.select(result.node, result.frame, path);
    }
    return true;
  }
}
