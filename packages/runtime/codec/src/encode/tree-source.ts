/** Writes the source code of the encoder's fast path. See `tree-code.ts`. */

import type { ByteWriter } from '../bytes/byte-writer.ts';
import { Ext, ONE_BYTE_SHAPES, Token } from '../bytes/wire.ts';
import { Constants } from '../code-generation.ts';
import { Kind } from '../values/kinds.ts';
import type { ValueRules } from '../values/rules.ts';
import { SeenObjects } from '../values/seen-objects.ts';
import type { Shape, ShapeSite } from '../values/shape-trie.ts';
import { isNotPlain, PLAIN, type ShapeWriter, writeField } from './shape-code.ts';
import { TextSite } from './text-site.ts';

/** Returned instead of an offset when the value needs the walk. */
export const MISS = -1;
/** Like `MISS`, but the mismatch was in the root object, so the attempt cost almost nothing. */
export const OTHER = -2;
/** The maximum number of fields per function. It ends recursive shapes, and keeps the nesting below `DEPTH_MAX`. */
const FIELDS_MAX = 96;
const BUILTINS = [Kind.Plain, Kind.Date, Kind.Map, Kind.Set] as const;

export type TreeCode = (out: ByteWriter, value: object, at: number) => number;
type Site = ShapeSite<ShapeWriter>;

const GIVE_UP = `return ${MISS};`;

/** The source code of a function, with the shapes and models that it refers to. */
export class TreeSource {
  private readonly constants = new Constants();
  private readonly body: string | undefined;
  private parts = 0;
  private fields = 0;
  /** Whether a site gets code for all its usual shapes, or only for the last one. */
  private readonly hasUnions: boolean;
  /** Whether `FIELDS_MAX` has kept a part out. */
  private isFull = false;

  /** Covers every usual shape of each site, unless that leaves no space for the later fields. */
  static of(shape: Shape<ShapeWriter>): TreeSource {
    const source = new TreeSource(shape, true);
    return source.isFull ? new TreeSource(shape, false) : source;
  }

  /** The root needs no cycle check. A cycle through it has infinite depth, so it cannot match a finite function. */
  private constructor(shape: Shape<ShapeWriter>, hasUnions: boolean) {
    this.hasUnions = hasUnions;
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
const { inspector, arrays, builtins } = rules, classes = inspector.hiddenClasses();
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
    if (shape?.code === undefined) return undefined;
    const { constants } = this;
    const { keys } = shape;
    const { model, sites, texts } = shape.code;
    if (model.object === undefined || !this.reserve(keys.length)) return undefined;
    const fields = keys.map((key, index) =>
      this.part(`${object}[${constants.key(key)}]`, texts[index] as TextSite, sites[index] as Site),
    );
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

  /** Returns code for a field, an element or an entry. */
  private part(value: string, text: TextSite, site: Site, isList: boolean = site.hasList): string {
    const object = `object${this.parts++}`;
    const container = isList ? this.list(site, object) : this.alternatives(site, object);
    const meet = `if ((seen ??= new SeenObjects()).meet(${object}) !== -1) ${GIVE_UP}`;
    return writeField(
      value,
      text.source(this.constants),
      `if (typeof field === 'boolean') at = out.byte(field ? ${Token.True} : ${Token.False}, at);
else if (field === null) at = out.byte(${Token.Nil}, at);
else if (field === undefined) at = out.undefined(at);
else {
const ${object} = field;
if (typeof field !== 'object' || inspector.isProxy(field)) ${GIVE_UP}
${isList ? '' : this.reference(site, object)}
${container === '' ? GIVE_UP : `{\n${meet}\n${container}\n}`}
}`,
    );
  }

  /** Returns code for each kind of object that is usual at a site, or an empty string if there is none. */
  private alternatives(site: Site, object: string): string {
    const otherwise = `break ${object}Case;`;
    const shapes = this.hasUnions && site.usual.length > 0 ? site.usual : [site.last];
    const cases = [
      ...shapes.map((shape) => this.record(shape, object, otherwise)),
      ...BUILTINS.map((kind) => this.builtin(kind, site, object, otherwise)),
    ].filter((code) => code !== undefined);
    if (cases.length === 0) return '';
    const blocks = cases.map((code) => `${object}Case: {\n${code}\nbreak ${object}Part;\n}`);
    return `${object}Part: {\n${blocks.join('\n')}\n${GIVE_UP}\n}`;
  }

  /** Returns an `if` statement for a reference, which ends in `else`, or an empty string. */
  private reference(site: Site, object: string): string {
    if (!this.takes(Kind.Reference, site)) return '';
    // The walk writes a number in a shorter form.
    return `if (rules.references.is(${object})) {
if (rules.references.refusal?.(${object}) !== undefined) ${GIVE_UP}
const ${object}Data = rules.references.encode(${object});
if (typeof ${object}Data === 'number') ${GIVE_UP}
${extension(Ext.Reference, object, this.part(`${object}Data`, new TextSite(), site.inner))}
} else`;
  }

  private builtin(kind: Kind, site: Site, object: string, otherwise: string): string | undefined {
    if (!this.takes(kind, site)) return undefined;
    const check = `if (!builtins.isBare(${object}, ${kind})) ${otherwise}\n`;
    if (kind === Kind.Plain) return `${check}at = out.byte(0x80, at);`;
    if (kind === Kind.Date) return check + extension(Ext.Date, object, `at = out.float(${object}.getTime(), at);`);
    const names = kind === Kind.Map ? [`${object}Key`, `${object}Value`] : [`${object}Member`];
    const entries = `at = out.number(${object}.size, at);
for (const ${kind === Kind.Map ? `[${names}]` : names} of ${object}) {
${names.map((name) => this.part(name, new TextSite(), site.inner)).join('\n')}
}`;
    return check + extension(kind === Kind.Map ? Ext.Map : Ext.Set, object, entries);
  }

  /** Returns whether the site has had this kind of object, and the function has space for it. It counts as two fields. */
  private takes(kind: Kind, site: Site): boolean {
    return (site.rareKinds & (1 << kind)) !== 0 && this.reserve(2);
  }

  private reserve(fields: number): boolean {
    const fits = this.fields + fields <= FIELDS_MAX;
    if (fits) this.fields += fields;
    else this.isFull = true;
    return fits;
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

/** Returns code that wraps the bytes of `contents` in a MessagePack extension. */
const extension = (type: number, object: string, contents: string): string =>
  `const ${object}Start = (at = out.openExt(${type}, at));\n${contents}\nout.closeExt(${object}Start, at);`;
