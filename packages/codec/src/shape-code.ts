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
}

export interface ShapeCopier extends Matcher {
  readonly shallow: (value: object) => object;
  /** Checks the fields of a shallow copy, and copies those that are objects. */
  readonly deepen: (copier: Copier, copy: object, level: number) => void;
}

export function generateWriter(keys: readonly string[], inspector: ValueInspector): ShapeWriter | undefined {
  const fields = keys.map((key, index) => {
    const name = quoted(key);
    // Counts and indices, the commonest numbers, need no call; their bytes are those that `out.number` writes.
    return `field = value[${name}];
if (typeof field === 'number') {
  if ((field | 0) !== field || field <= 0 || at + 5 > limit) at = out.number(field, at);
  else if (field < 0x40) view.setUint8(at++, field);
  else if (field < 0x100) { view.setUint16(at, ${Token.Uint8 << 8} | field); at += 2; }
  else if (field < 0x10000) { view.setInt32(at, ${Token.Uint16 << 24} | (field << 8)); at += 3; }
  else { view.setUint8(at, ${Token.Uint32}); view.setInt32(at + 1, field); at += 5; }
} else if (typeof field === 'string') at = text${index}.write(out, field, at);
else {
  if (level === 0 && typeof field === 'object') encoder.hold(value);
  encoder.steps[level] = ${name};
  at = encoder.write(field, at, site${index});
}`;
  });
  return compile<ShapeWriter>(
    keys,
    inspector,
    `write: (encoder, out, value, at, level) => { const { view, limit } = out; let field;\n${fields.join('\n')}\nreturn at; },`,
  );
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
function quoted(key: string): string {
  return JSON.stringify(key);
}

function compile<Code extends Matcher>(
  keys: readonly string[],
  inspector: ValueInspector,
  methods: string,
): Code | undefined {
  // To look for a key that nobody has tells the optimizing compiler the object's hidden class, and with that its prototype: what
  // would be a call becomes a constant. Objects of other classes, such as refs, would spoil that: the first key turns them away
  // before. The loop comes last, since it first lists all keys: of a buffer that stands where such an object did, a text
  // for each byte.
  const source = `'use strict';
const { getPrototypeOf, prototype } = Object;
const absent = Symbol();
const model = new ObjectModel(inspector, keys, (value) => ({ ...value }));
${keys.map((_, index) => `const text${index} = new TextSite(), site${index} = new ShapeSite();`).join('\n')}
return {
matches: (value) => {
  if (!(${quoted(keys[0] as string)} in value) || absent in value || getPrototypeOf(value) !== prototype) return false;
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
