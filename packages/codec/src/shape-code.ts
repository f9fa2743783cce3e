/**
 * Generates the functions that write, or copy, the fields of the objects of one shape. Unlike a loop over keys, such a
 * function has type feedback of its own for each field, and a site of its own for what stands there.
 *
 * Where the host forbids code from strings, the loops go on.
 */

import type { Copier } from './copier.ts';
import type { Encoder } from './encoder.ts';
import type { ValueInspector } from './inspector.ts';
import { ObjectModel } from './models.ts';
import { ShapeSite } from './shape-trie.ts';
import { TextSite } from './text-site.ts';
import type { TreeWriter } from './tree-code.ts';
import { Token } from './wire.ts';

/** Objects of one shape that the loop handles before code is generated. */
export const USES_BEFORE_CODE = 16;

interface Matcher {
  /** Whether the object is plain, and has these enumerable keys in this order, and no others. For objects that are no proxies. */
  readonly matches: (value: object) => boolean;
}

export interface ShapeWriter extends Matcher {
  /** Writes the fields of an object of this shape at `at`; returns the end. */
  readonly write: (encoder: Encoder, out: Encoder['out'], value: object, at: number, level: number) => number;
  readonly model: ObjectModel;
  /** Of each field. */
  readonly sites: readonly ShapeSite<ShapeWriter>[];
  readonly texts: readonly TextSite[];
  /** Where objects of this shape have been the outermost. */
  tree: TreeWriter | undefined;
}

export interface ShapeCopier extends Matcher {
  readonly shallow: (value: object) => object;
  /** Checks the fields of a shallow copy, and copies those that are objects. */
  readonly deepen: (copier: Copier, copy: object, level: number) => void;
}

export function generateWriter(keys: readonly string[], inspector: ValueInspector): ShapeWriter | undefined {
  const fields = keys.map((key, index) =>
    writeField(
      `value[${quoted(key)}]`,
      `at = text${index}.write(out, field, at);`,
      `if (level === 0 && typeof field === 'object') encoder.hold(value);
encoder.steps[level] = ${quoted(key)};
at = encoder.write(field, at, site${index});`,
    ),
  );
  return compile<ShapeWriter>(
    keys,
    inspector,
    `write: (encoder, out, value, at, level) => { const { view, limit } = out; let field;\n${fields.join('\n')}\nreturn at; },
model, sites: [${keys.map((_, index) => `site${index}`)}], texts: [${keys.map((_, index) => `text${index}`)}], tree: undefined,`,
  );
}

/**
 * Source that writes a value at `at`, where there are `out` with its `view` and `limit`, and a variable `field`. Counts and indices,
 * the commonest numbers, need no call; their bytes are those that `out.number` writes. `at` is said to be a whole number,
 * so that V8 does not box it.
 *
 * @param text for a `field` that is a text
 * @param other for a `field` that is no number and no text
 */
export function writeField(value: string, text: string, other: string): string {
  return `field = ${value};
if (typeof field === 'number') {
  if ((field | 0) !== field || field <= 0 || at + 5 > limit) at = out.number(field, at);
  else if (field < 0x40) view.setUint8(at++, field);
  else {
    const width = field < 0x100 ? 1 : field < 0x10000 ? 2 : 4;
    view.setUint8(at, ${Token.Uint8} + (width >> 1));
    view.setInt32(at + 1, field << (32 - 8 * width));
    at += 1 + width;
  }
} else if (typeof field === 'string') {
${text}
} else {
${other}
}
at |= 0;`;
}

export function generateCopier(keys: readonly string[], inspector: ValueInspector): ShapeCopier | undefined {
  const fields = keys.map((key, index) => {
    const name = quoted(key);
    return `field = copy[${name}];
if (typeof field !== 'number' && typeof field !== 'string' && typeof field !== 'boolean') {
  copier.steps[level] = ${name};
  const part = copier.part(field, site${index});
  if (part !== field) copy[${name}] = part;
}`;
  });
  return compile<ShapeCopier>(
    keys,
    inspector,
    `shallow: (value) => ({ ...value }),
deepen: (copier, copy, level) => { let field;\n${fields.join('\n')}\n},`,
  );
}

/** Quoting by JSON.stringify keeps a key from being anything but a key. */
export function quoted(key: string): string {
  return JSON.stringify(key);
}

/** Declares what `isNotPlain` needs. */
export const PLAIN = 'const { getPrototypeOf, prototype } = Object, absent = Symbol();';

/**
 * To look for a key that nobody has tells the optimizing compiler the object's hidden class, and with that its prototype: what
 * would be a call becomes a constant. Objects of other classes, such as refs, would spoil that: the first key turns them away before.
 */
export function isNotPlain(object: string, keys: readonly string[]): string {
  return `!(${quoted(keys[0] as string)} in ${object}) || absent in ${object} || getPrototypeOf(${object}) !== prototype`;
}

function compile<Code extends Matcher>(
  keys: readonly string[],
  inspector: ValueInspector,
  methods: string,
): Code | undefined {
  // The loop comes last, since it first lists all keys: of a buffer that stands where such an object did, a text for each byte.
  const source = `'use strict';
${PLAIN}
const model = new ObjectModel(inspector, keys, (value) => ({ ...value }));
${keys.map((_, index) => `const text${index} = new TextSite(), site${index} = new ShapeSite();`).join('\n')}
return {
matches: (value) => {
  if (${isNotPlain('value', keys)}) return false;
  let count = 0;
  for (const key in value) count++;
  return count === ${keys.length} && model.isMatch(value);
},
${methods}
};`;
  try {
    const given = { keys, inspector, ObjectModel, TextSite, ShapeSite };
    return new Function(...Object.keys(given), source)(...Object.values(given)) as Code;
  } catch {
    return undefined;
  }
}
