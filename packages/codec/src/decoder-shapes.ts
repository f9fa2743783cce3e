/**
 * The shapes that a decoder was told of, each with the function that builds its objects. After a few uses the function is
 * generated: an object literal is the only way to make an object of a known shape at full speed. Where the host forbids
 * code from strings, and beyond a bound, the slower loop goes on.
 */

import type { ByteReader } from './byte-reader.ts';
import { KnownText } from './known-text.ts';
import { Malformed } from './malformed.ts';
import { sparse } from './rules.ts';
import { sameKeys } from './shape-trie.ts';
import { SHAPE_KEY_LENGTH_MAX, SHAPES_MAX, Token } from './wire.ts';

/** What a shape's function reads field by field. */
interface FieldSource extends Pick<ByteReader, 'view' | 'position' | 'end' | 'text'> {
  read(): unknown;
}

/** Uses after which a function is generated. */
const USES_BEFORE_CODE = 8;
/** Functions that one decoder generates; only a faulty peer announces shapes more often than there are numbers. */
const CODE_MAX = 2 * SHAPES_MAX;

export class DecoderShape {
  readonly keys: readonly string[];
  build: ((source: FieldSource) => object) | undefined = undefined;
  uses = 0;
  private readonly isSparse: boolean;

  constructor(keys: readonly string[]) {
    this.keys = keys;
    this.isSparse = keys.some((key) => isFarIndex(key, keys.length));
  }

  /** Reads its fields, in order, into an object that has none. */
  readInto(object: object, source: FieldSource): void {
    if (this.isSparse) sparse(object);
    for (const key of this.keys) setOwn(object, key, source.read());
  }
}

export class DecoderShapes {
  private readonly shapes: (DecoderShape | undefined)[] = [];
  /** By their keys: a stream that begins anew announces what it did before, for which functions have been generated. */
  private readonly known = new Map<string, DecoderShape>();
  /** By the number that they had last: mostly it announces them in the same order, too. */
  private readonly former: (DecoderShape | undefined)[] = [];
  /** What the current frame announced, and what stood there before. */
  private readonly journal: { id: number; before: DecoderShape | undefined }[] = [];
  private generated = 0;

  get(id: number): DecoderShape | undefined {
    return this.shapes[id];
  }

  set(id: number, shape: DecoderShape | undefined): void {
    this.journal.push({ id, before: this.shapes[id] });
    this.shapes[id] = shape;
  }

  /** The shape of these keys: as it was announced before, where it was. @throws Malformed */
  announced(id: number, keys: readonly string[]): DecoderShape {
    const former = this.former[id];
    return former !== undefined && sameKeys(former.keys, keys) ? former : (this.former[id] = this.of(keys));
  }

  private of(keys: readonly string[]): DecoderShape {
    // They are kept for as long as this decoder is.
    if (keys.some((key) => key.length > SHAPE_KEY_LENGTH_MAX)) throw new Malformed('a shape with a long key');
    if (new Set(keys).size !== keys.length) throw new Malformed('a shape with a key twice');
    const name = JSON.stringify(keys);
    const known = this.known.get(name);
    if (known !== undefined) return known;
    const shape = new DecoderShape(keys);
    if (this.known.size < CODE_MAX) this.known.set(name, shape);
    return shape;
  }

  /** Forgets which shape has which number. */
  reset(): void {
    for (let id = 0; id < this.shapes.length; id++) if (this.shapes[id] !== undefined) this.set(id, undefined);
  }

  /** Keeps what the frame announced. */
  commit(): void {
    if (this.journal.length !== 0) this.journal.length = 0;
  }

  /**
   * Takes back what the frame announced: in a malformed frame any key may be wrong. Where another shape had that number before,
   * the encoder has forgotten it and gives the number anew: to go back to it would be to misread the frames that follow.
   */
  rollback(): void {
    for (let entry = this.journal.pop(); entry !== undefined; entry = this.journal.pop()) {
      if (this.shapes[entry.id] !== entry.before) this.shapes[entry.id] = undefined;
    }
  }

  /** An object of this shape, its fields read from `source` in order. */
  build(shape: DecoderShape, source: FieldSource): object {
    if (shape.build !== undefined) return shape.build(source);
    if (++shape.uses === USES_BEFORE_CODE && this.generated < CODE_MAX) {
      this.generated++;
      shape.build = generate(shape.keys);
    }
    const object = {};
    shape.readInto(object, source);
    return object;
  }
}

/** Sets an own property even where the key is `__proto__`. */
export function setOwn(object: object, key: string, value: unknown): void {
  if (key === '__proto__') {
    Object.defineProperty(object, key, { value, writable: true, enumerable: true, configurable: true });
  } else {
    (object as Record<string, unknown>)[key] = value;
  }
}

/**
 * Whether the key is an index so far on that an object of a few bytes would take kilobytes: V8 makes room for all elements up to it.
 * For those from 10,000 on it makes none by itself.
 *
 * @param count of the object's keys
 */
export function isFarIndex(key: string, count: number): boolean {
  return key.length < 5 && key.charCodeAt(0) < 0x3a && Number(key) > 4 * count + 8;
}

type Build = (source: FieldSource) => object;
/** Decoders of this thread share what was generated, by its keys: it is compiled, and learns to be fast, once. */
const generated = new Map<string, Build>();
/** Of more than so many shapes those that came first are generated again. */
const GENERATED_MAX = 1_024;

function generate(keys: readonly string[]): Build | undefined {
  const named = JSON.stringify(keys);
  const known = generated.get(named);
  if (known !== undefined) return known;
  const made = generateNew(keys);
  if (made === undefined) return undefined;
  if (generated.size >= GENERATED_MAX) generated.delete(generated.keys().next().value as string);
  generated.set(named, made);
  return made;
}

/** Keys are quoted by JSON.stringify, so that none can be more than a key, and computed, so that `__proto__` is one too. */
function generateNew(keys: readonly string[]): Build | undefined {
  // Counts, indices and short texts are most fields, and each place soon knows which of them it has.
  const reads = keys.map(
    (_, index) => `let field${index};
token = at < end ? view.getUint8(at) : ${Token.Nil};
if (token < 0x40) { field${index} = token; at++; }
else if (token === ${Token.Uint16} && at + 3 <= end) { field${index} = view.getUint16(at + 1); at += 3; }
else if (token === ${Token.Uint32} && at + 5 <= end && (field${index} = view.getInt32(at + 1)) >= 0) at += 5;
else if ((token & 0xe0) === 0xa0) { field${index} = text${index}.read(source, view, at, token & 31); at += 1 + (token & 31); }
else { source.position = at; field${index} = source.read(); at = source.position; }`,
  );
  const fields = keys.map(
    (key, index) => `${key === '__proto__' ? '["__proto__"]' : JSON.stringify(key)}: field${index}`,
  );
  const code = `${keys.map((_, index) => `const text${index} = new KnownText();`).join('\n')}
return (source) => {
const { view, end } = source;
let at = source.position, token;
${reads.join('\n')}
source.position = at;
return { ${fields.join(', ')} };
};`;
  try {
    return new Function('KnownText', code)(KnownText) as Build;
  } catch {
    return undefined;
  }
}
