/**
 * The encoder's fast path: one generated function that encodes a whole value. It is built from what the general path
 * (the "walk") has seen under one root shape: the shape at each position, whether it is in an array, and its hidden
 * class.
 *
 * A matching value has no accessors, cannot be rejected and needs no announcements. The function therefore tracks no
 * error path and needs no rollback. At the first mismatch, it abandons its output and the walk starts over. Both paths
 * produce the same bytes.
 */

import type { ByteWriter } from '../bytes/byte-writer.ts';
import { ONE_BYTE_SHAPES, Token } from '../bytes/wire.ts';
import { Constants } from '../code-generation.ts';
import { LISTINGS_PER_MODEL } from '../values/models.ts';
import type { ValueRules } from '../values/rules.ts';
import { SeenObjects } from '../values/seen-objects.ts';
import type { Shape, ShapeSite } from '../values/shape-trie.ts';
import { isNotPlain, PLAIN, type ShapeWriter, writeField } from './shape-code.ts';
import { TextSite } from './text-site.ts';

/** Returned instead of an offset when the value needs the walk. */
export const MISS = -1;
/** Like `MISS`, but the mismatch was in the root object, so the attempt cost almost nothing. */
const OTHER = -2;
/**
 * The number of values walked before code is generated, enough for their models to exist. It doubles after each
 * generation.
 */
export const WALKS_BEFORE_CODE: number = 2 * LISTINGS_PER_MODEL;
/**
 * The number of values that skip the fast path after a miss in a nested part. It limits the work that is done twice.
 */
export const PAUSE_AFTER_MISS = 16;
/** The maximum number of functions per stream. A value that matches none is tested against all of them. */
export const TREES_MAX = 6;
/** The maximum number of fields per function. It ends recursive shapes, and keeps the nesting below `DEPTH_MAX`. */
const FIELDS_MAX = 96;

type TreeCode = (out: ByteWriter, value: object, at: number) => number;
type Site = ShapeSite<ShapeWriter>;

/** The generated functions of one stream, which usually carries a few kinds of value in any order. */
export class Trees {
  declare private readonly rules: ValueRules;
  /** The writers that have a generated function, oldest first. */
  private readonly all: TreeWriter[] = [];
  /** The writer to try first. */
  private last: TreeWriter | undefined = undefined;

  constructor(rules: ValueRules) {
    this.rules = rules;
  }

  /** Writes an object and returns the end offset, or `MISS`. @throws OVERFLOW */
  write(out: ByteWriter, value: object, at: number): number {
    const { last } = this;
    if (last === undefined) return MISS;
    const end = last.write(out, value, at);
    return end === OTHER ? this.writeOther(last, out, value, at) : end;
  }

  /**
   * Tries the other writers in order of creation. If value kinds alternate, the next writer is usually the right one.
   */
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

  /** Counts a value that needed the walk. `shape` is probably the shape of its root object. */
  walked(shape: Shape<ShapeWriter> | undefined): void {
    if (shape?.code === undefined) return;
    const tree = (shape.code.tree ??= new TreeWriter(shape, this.rules));
    if (!tree.walked() || this.all.includes(tree)) return;
    if (this.all.length === TREES_MAX) this.all.shift();
    this.all.push(tree);
    this.last = tree;
  }
}

/** The fast path for values with one root shape. */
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

  /** Returns the end offset, `MISS` or `OTHER`. @throws OVERFLOW */
  write(out: ByteWriter, value: object, at: number): number {
    const { code } = this;
    if (code === undefined || this.pause > 0) return OTHER;
    const end = code(out, value, at);
    if (end === MISS) this.pause = PAUSE_AFTER_MISS;
    return end;
  }

  /** Counts a walk. Returns true if this writer has a function and is used often enough to evict another writer. */
  walked(): boolean {
    if (this.pause > 0) this.pause--;
    if (++this.walks < this.walksMax) return false;
    this.generate();
    return this.code !== undefined;
  }

  /** Regenerates the function if the walk has learned something new. */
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

/** The source code of a function, with the shapes and models that it refers to. */
class TreeSource {
  private readonly constants = new Constants();
  private readonly body: string | undefined;
  private parts = 0;
  private fields = 0;

  /** The root needs no cycle check. A cycle through it has infinite depth, so it cannot match a finite function. */
  constructor(shape: Shape<ShapeWriter>) {
    this.body = this.record(shape, 'value', `return ${OTHER};`);
  }

  get isEmpty(): boolean {
    return this.body === undefined;
  }

  equals({ body, constants }: TreeSource): boolean {
    return body === this.body && constants.equals(this.constants);
  }

  compile(rules: ValueRules): TreeCode | undefined {
    const source = `${PLAIN}
const { inspector, arrays } = rules, classes = inspector.hiddenClasses();
return (out, value, at) => {
if (inspector.isProxy(value)) return ${OTHER};
const { view, limit } = out;
let field, seen;
at |= 0;
${this.body}
return at;
};`;
    return this.constants.run<TreeCode>(source, { rules, SeenObjects });
  }

  /**
   * Returns code for a non-proxy object, or `undefined` if the shape has no model yet or the function is at its size
   * limit.
   */
  private record(shape: Shape<ShapeWriter> | undefined, object: string, otherwise: string): string | undefined {
    if (shape?.code === undefined || this.fields + shape.keys.length > FIELDS_MAX) return undefined;
    const { constants } = this;
    const { keys } = shape;
    const { model, sites, texts } = shape.code;
    if (model.object === undefined) return undefined;
    this.fields += keys.length;
    const fields = keys.map((key, index) => {
      const site = sites[index] as Site;
      return this.part(`${object}[${constants.key(key)}]`, texts[index] as TextSite, site, site.hasList);
    });
    const first = constants.key(keys[0] as string);
    // A hidden class does not cover index keys. They would come first in `for...in`, so checking the first key is
    // enough.
    return `if (${isNotPlain(object, first)} || !classes.areSame(${object}, ${constants.name(model.object)})) ${otherwise}
for (const key in ${object}) if (key === ${first}) break; else ${otherwise}
field = ${constants.name(shape)}.id;
if (field < 0) ${otherwise}
if (field < ${ONE_BYTE_SHAPES} && at < limit) view.setUint8(at++, 0x40 | field);
else at = out.recordHeader(field, at);
${fields.join('\n')}`;
  }

  /** Returns code for a field or an array element. */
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
      text.source(this.constants),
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
