/** Decodes a frame incrementally. It opens the containers that `PartWriter` opens, and reads other values in one step. */

import { Ext, OPEN_ENDED, Token } from '../bytes/wire.ts';
import type { Decoder } from './decoder.ts';
import { setOwn } from './decoder-shapes.ts';

interface Opened {
  readonly container: object;
  readonly size: number;
}

/** Reads the next value, and yields after about every `partBytes` bytes. */
export function* readInParts(decoder: Decoder, partBytes: number): Generator<void, unknown, void> {
  let pauseAt = decoder.position + partBytes;

  function* fill({ container, size }: Opened): Generator<void, object, void> {
    const hasKeys = !Array.isArray(container) && !(container instanceof Set);
    decoder.track(container);
    decoder.enter();
    for (let index = 0; index < size; index++) {
      const key = hasKeys ? decoder.read() : undefined;
      const inner = open(decoder);
      const value = inner === undefined ? decoder.read() : yield* fill(inner);
      if (Array.isArray(container)) container.push(value);
      else if (container instanceof Map) container.set(key, value);
      else if (container instanceof Set) container.add(value);
      else setOwn(container, String(key), value);
      if (decoder.position < pauseAt) continue;
      pauseAt = decoder.position + partBytes;
      yield;
    }
    decoder.leave();
    return container;
  }

  const root = open(decoder);
  return root === undefined ? decoder.read() : yield* fill(root);
}

/** Reads the header of a container that may be long. Reads nothing if the next value is of another kind. */
function open(decoder: Decoder): Opened | undefined {
  const start = decoder.position;
  const token = decoder.uint8();
  if (token >= 0x80 && token < 0xa0) return { container: token < 0x90 ? {} : [], size: token & 15 };
  if (token >= Token.Array16 && token <= Token.Map32) {
    const size = token === Token.Array16 || token === Token.Map16 ? decoder.uint16() : decoder.uint32();
    return { container: token < Token.Map16 ? [] : {}, size };
  }
  const type = token === Token.Ext32 && decoder.uint32() === OPEN_ENDED ? decoder.uint8() : undefined;
  if (type === Ext.Map || type === Ext.Set)
    return { container: type === Ext.Map ? new Map() : new Set(), size: Number(decoder.read()) };
  const fields = type === Ext.NullPrototype ? open(decoder) : undefined;
  if (fields !== undefined) return { container: Object.create(null), size: fields.size };
  decoder.position = start;
  return undefined;
}
