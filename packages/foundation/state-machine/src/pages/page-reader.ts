import { malformed } from '../plain/plain-bytes.ts';
import { PartsReader } from '../plain/plain-parts.ts';

/** Reads the output of a `PageWriter` incrementally. Every method may throw TROUPE_RAFT_SNAPSHOT_MALFORMED. */
export class PageReader extends PartsReader {
  /** Returns the fields of an object before the one named `last`, whose value must be read next. */
  beginObject<Fields>(last: string): Fields {
    const fields: [string, unknown][] = [];
    for (let left = this.reader.beginRecord(); left > 1; left--) fields.push([this.reader.string(), this.read()]);
    const name = this.reader.string();
    if (name !== last) throw malformed(`the field '${last}'`, name);
    return Object.fromEntries(fields) as Fields;
  }

  /** Starts a map and returns its size. Keys and values follow in turn. */
  beginMap(): number {
    return this.reader.beginMap();
  }

  /** Reads an object whose field `large` is a `Uint8Array`, which becomes a view instead of a copy. */
  readObject<Fields>(large: string): Fields {
    const fields: [string, unknown][] = [];
    for (let left = this.reader.beginRecord(); left > 0; left--) {
      const name = this.reader.string();
      fields.push([name, name === large ? this.reader.bytesInPlace() : this.read()]);
    }
    return Object.fromEntries(fields) as Fields;
  }

  /** Reads a `Uint8Array` as a view. */
  readBytes(): Uint8Array {
    return this.reader.bytesInPlace();
  }

  *readMap<Value>(): Generator<void, Map<string, Value>, void> {
    const map = new Map<string, Value>();
    for (let left = this.beginMap(); left > 0; left--) {
      map.set(this.read() as string, this.read() as Value);
      if (this.isPartOver()) yield;
    }
    return map;
  }
}
