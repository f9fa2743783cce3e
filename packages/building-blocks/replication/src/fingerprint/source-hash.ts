/** Hashes pieces of source, with all the declarations that they use. Variables count by their order, and not by name. */
import { createHash } from 'node:crypto';
import { type Binding, chainOf, specifierOf } from './bindings.ts';
import type { Program } from './program.ts';
import type { Expression, Frame, Piece } from './resolver.ts';
import { isFunction, isWithin, type Syntax } from './syntax.ts';

/** Raise it whenever the same source gets another hash. */
const ALGORITHM = 1;
const HASH_BYTES = 5;
const HASH_RANGE = 2 ** (8 * HASH_BYTES);

export const algorithmOf = (hash: number): number => Math.floor(hash / HASH_RANGE);

export const hashText = (text: string): number => createHash('sha256').update(text).digest().readUIntBE(0, HASH_BYTES);

/** The result has the number of the algorithm in its higher bits. */
export function hashPieces(program: Program, pieces: readonly Piece[]): number {
  return ALGORITHM * HASH_RANGE + hashText(new Walk(program).describe(pieces));
}

class Walk {
  readonly #program: Program;
  readonly #tokens: unknown[] = [];
  readonly #units: Expression[] = [];
  readonly #numbers = new Map<Frame | undefined, Map<Syntax, number>>();
  /** The names of the properties that the code uses. */
  readonly #names = new Set<string | undefined>();

  constructor(program: Program) {
    this.#program = program;
  }

  describe(pieces: readonly Piece[]): string {
    this.#refer(pieces);
    const classes = new Set(this.#program.troupeCalls('registerClass').flatMap((call) => call.arguments[1] ?? []));
    for (let at = 0; at < this.#units.length || this.#addClass(classes);) {
      const unit = this.#units[at];
      if (unit !== undefined) this.#add(unit.node, this.#units[at++] as Expression, new Map());
    }
    return JSON.stringify(this.#tokens);
  }

  #refer(pieces: readonly Piece[]): void {
    this.#tokens.push(
      pieces.map(({ node, frame, text, path }) => {
        for (const key of path) this.#names.add(key);
        if (node === undefined) return [text, ...path];
        const numbers = this.#numbers.getOrInsertComputed(frame, () => new Map());
        return [numbers.getOrInsertComputed(node, () => this.#units.push({ node, frame })), ...path];
      }),
    );
  }

  #add(node: Syntax, unit: Expression, locals: Map<Binding, number>): void {
    const [root] = chainOf(node);
    const { binding } = root;
    const isImport = specifierOf(root)?.type.endsWith('Literal') === true && root !== unit.node;
    const isLocal = binding !== undefined && isWithin(binding.node, unit.node);
    if (isImport || (!isLocal && (binding || root.type === 'Identifier')))
      return this.#refer(this.#program.resolver.find({ node, frame: unit.frame }).pieces);
    this.#tokens.push(node === root && binding ? locals.getOrInsert(binding, locals.size) : node.shape);
    if (node.type === 'MemberExpression' || node.parent?.type === 'ObjectPattern') this.#names.add(node.name);
    for (const child of node.children) this.#add(child, unit, locals);
  }

  /** The state and the payloads bring the methods of registered classes. Returns whether the code uses another one. */
  #addClass(classes: Set<Syntax>): boolean {
    for (const node of classes) {
      if (!this.#methodsOf({ node }, new Set()).some((name) => name !== undefined && this.#names.has(name))) continue;
      this.#refer(this.#program.resolver.find({ node }).pieces);
      return classes.delete(node);
    }
    return false;
  }

  #methodsOf(expression: Expression, seen: Set<Syntax>): (string | undefined)[] {
    return this.#program.resolver.find(expression).pieces.flatMap(({ node, frame }) => {
      if (!node?.type.startsWith('Class') || seen.size === seen.add(node).size) return [];
      const own = node.body.statements.flatMap(({ name, value }) => (value && isFunction(value) ? [name] : []));
      return [...own, ...(node.superClass ? this.#methodsOf({ node: node.superClass, frame }, seen) : [])];
    });
  }
}
