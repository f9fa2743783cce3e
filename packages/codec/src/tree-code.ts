/**
 * The encoder's fast path: one function for a whole value, generated from what the encoder's walk has learnt of the values with
 * that outermost shape: which shape stands where, alone or in a list, and which hidden class its objects have.
 *
 * A value that is like those has no accessor, and nothing in it can be refused or is news to the decoder. So no path is kept for an
 * error, and nothing for taking back: at the first part that is otherwise, what was written is just left, and the walk begins. Both
 * make the same bytes.
 */

import type { ByteWriter } from './byte-writer.ts';
import { LISTINGS_PER_MODEL } from './models.ts';
import type { ValueRules } from './rules.ts';
import { SeenObjects } from './seen-objects.ts';
import { isNotPlain, PLAIN, quoted, type ShapeWriter, writeField } from './shape-code.ts';
import type { Shape, ShapeSite } from './shape-trie.ts';
import { TextSite } from './text-site.ts';
import { ONE_BYTE_SHAPES, Token } from './wire.ts';

/** In the place of an offset: the value is for the walk. */
export const MISS = -1;
/** The same, seen in its outermost object, so that the attempt has cost next to nothing. */
const OTHER = -2;
/** Values that are walked before a function is made, so that their models are there; twice as many before each next one. */
export const WALKS_BEFORE_CODE: number = 2 * LISTINGS_PER_MODEL;
/** Values that are not tried after one that missed half-way: where all do, few are gone through twice. */
export const PAUSE_AFTER_MISS = 16;
/** Functions of one stream: a value that none is for pays for a look by each. */
export const TREES_MAX = 6;
/** Fields of one function: a shape may stand in itself. With a list in each, its levels stay within the codec's bound. */
const FIELDS_MAX = 96;

type TreeCode = (out: ByteWriter, value: object, at: number) => number;
type Site = ShapeSite<ShapeWriter>;

/** Of one stream, whose values are mostly of a few kinds, in any order. */
export class Trees {
  declare private readonly rules: ValueRules;
  /** Those that have a function, the newest last. */
  private readonly all: TreeWriter[] = [];
  /** The one that is tried first. */
  private last: TreeWriter | undefined = undefined;

  constructor(rules: ValueRules) {
    this.rules = rules;
  }

  /** Writes any object. @returns the end, or MISS @throws OVERFLOW */
  write(out: ByteWriter, value: object, at: number): number {
    const { last } = this;
    if (last === undefined) return MISS;
    const end = last.write(out, value, at);
    return end === OTHER ? this.writeOther(last, out, value, at) : end;
  }

  /** In the order in which they came first: where values take turns, the next one is theirs. */
  private writeOther(last: TreeWriter, out: ByteWriter, value: object, at: number): number {
    const { all } = this;
    const first = all.indexOf(last);
    for (let step = 1; step < all.length; step++) {
      const tree = all[(first + step) % all.length] as TreeWriter;
      const end = tree.write(out, value, at);
      if (end === OTHER) continue;
      this.last = tree;
      return end;
    }
    return MISS;
  }

  /** A value went the other way; most likely its outermost object has this shape. */
  walked(shape: Shape<ShapeWriter> | undefined): void {
    if (shape?.code === undefined) return;
    const tree = (shape.code.tree ??= new TreeWriter(shape, this.rules));
    if (!tree.walked() || this.all.includes(tree)) return;
    if (this.all.length === TREES_MAX) this.all.shift();
    this.all.push(tree);
    this.last = tree;
  }
}

/** Of the values whose outermost object has one shape. */
export class TreeWriter {
  declare private readonly shape: Shape<ShapeWriter>;
  declare private readonly rules: ValueRules;
  private code: TreeCode | undefined = undefined;
  private source: TreeSource | undefined = undefined;
  private pause = 0;
  private walks = 0;
  private walksMax = WALKS_BEFORE_CODE;

  constructor(shape: Shape<ShapeWriter>, rules: ValueRules) {
    this.shape = shape;
    this.rules = rules;
  }

  /** @returns the end, MISS or OTHER @throws OVERFLOW */
  write(out: ByteWriter, value: object, at: number): number {
    const { code } = this;
    if (code === undefined || this.pause > 0) return OTHER;
    const end = code(out, value, at);
    if (end === MISS) this.pause = PAUSE_AFTER_MISS;
    return end;
  }

  /** @returns whether it has a function, and has been walked so often that others should make way for it */
  walked(): boolean {
    if (this.pause > 0) this.pause--;
    if (++this.walks < this.walksMax) return false;
    this.generate();
    return this.code !== undefined;
  }

  /** Where the walk knows something new. */
  private generate(): void {
    this.walks = 0;
    const source = new TreeSource(this.shape);
    if (source.isEmpty || this.source?.equals(source) === true) return;
    this.source = source;
    this.code = source.compile(this.rules);
    this.walksMax *= 2;
  }
}

const GIVE_UP = `return ${MISS};`;

/** The source of a function, and the shapes and models that it names. */
class TreeSource {
  private readonly given: object[] = [];
  private readonly body: string | undefined;
  private parts = 0;
  private fields = 0;

  /** The outermost object is not met: where it is a part of itself the value has no end, and the function has. */
  constructor(shape: Shape<ShapeWriter>) {
    this.body = this.record(shape, 'value', `return ${OTHER};`);
  }

  get isEmpty(): boolean {
    return this.body === undefined;
  }

  equals({ body, given }: TreeSource): boolean {
    return body === this.body && given.every((object, index) => object === this.given[index]);
  }

  compile(rules: ValueRules): TreeCode {
    const source = `'use strict';
${PLAIN}
const { inspector, arrays } = rules, classes = inspector.hiddenClasses();
const [${this.given.map((_, index) => `given${index}`)}] = given;
return (out, value, at) => {
if (inspector.isProxy(value)) return ${OTHER};
const { view, limit } = out;
let field, seen;
at |= 0;
${this.body}
return at;
};`;
    return new Function('rules', 'given', 'SeenObjects', source)(rules, this.given, SeenObjects) as TreeCode;
  }

  private name(object: object): string {
    return `given${this.given.push(object) - 1}`;
  }

  /** For an object that is no proxy. Undefined where too little is known of the shape, or the function is long enough. */
  private record(shape: Shape<ShapeWriter> | undefined, object: string, otherwise: string): string | undefined {
    if (shape?.code === undefined || this.fields + shape.keys.length > FIELDS_MAX) return undefined;
    const { keys } = shape;
    const { model, sites, texts } = shape.code;
    if (model.object === undefined) return undefined;
    this.fields += keys.length;
    const fields = keys.map((key, index) => {
      const site = sites[index] as Site;
      return this.part(`${object}[${quoted(key)}]`, texts[index] as TextSite, site, site.hasList);
    });
    // A hidden class does not tell whether its object has indices. Where it has, they are its first keys.
    return `if (${isNotPlain(object, keys)} || !classes.areSame(${object}, ${this.name(model.object)})) ${otherwise}
for (const key in ${object}) if (key === ${quoted(keys[0] as string)}) break; else ${otherwise}
field = ${this.name(shape)}.id;
if (field < 0) ${otherwise}
if (field < ${ONE_BYTE_SHAPES} && at < limit) view.setUint8(at++, 0x40 | field);
else at = out.recordHeader(field, at);
${fields.join('\n')}`;
  }

  /** A field, or an element. */
  private part(value: string, text: TextSite, site: Site, isList: boolean): string {
    const object = `object${this.parts++}`;
    const container = isList ? this.list(site, object) : this.record(site.last, object, GIVE_UP);
    const other =
      container === undefined
        ? GIVE_UP
        : `const ${object} = field;
if (typeof field !== 'object' || inspector.isProxy(field) || (seen ??= new SeenObjects()).meet(field) !== -1) ${GIVE_UP}
${container}`;
    return writeField(
      value,
      text.source,
      `if (typeof field === 'boolean') at = out.byte(field ? ${Token.True} : ${Token.False}, at);
else if (field === null) at = out.byte(${Token.Nil}, at);
else if (field === undefined) at = out.undefined(at);
else {
${other}
}`,
    );
  }

  private list(site: Site, array: string): string {
    const index = `${array}Index`;
    return `if (!rules.isPlainArray(${array}) || !arrays.isBare(${array})) ${GIVE_UP}
if (${array}.length < 16 && at < limit) view.setUint8(at++, 0x90 | ${array}.length);
else at = out.lengthHeader(0x90, ${Token.Array16}, ${array}.length, at);
for (let ${index} = 0; ${index} < ${array}.length; ${index}++) {
${this.part(`${array}[${index}]`, new TextSite(), site, false)}
}`;
  }
}
