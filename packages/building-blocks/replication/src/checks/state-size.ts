/** Extrapolates the size of a state on the heap from evenly spaced parts of each object. */
import { types } from 'node:util';
import { isRecord } from '@troupe/protocol/internal';
import { fieldOf, isObject } from './state-difference.ts';

export interface SampledSize {
  /** An object counts once. */
  readonly bytes: number;
  /** Whether the sample has reached only plain values. Any other object may hold more, also outside the heap. */
  readonly isPlain: boolean;
}

const SAMPLE = { values: 4_096, perObject: 32, depth: 16 } as const;
/** Typical sizes in V8. @units bytes */
const SIZE = { value: 16, object: 48, entry: 48 } as const;

export function sampledSizeOf(state: unknown): SampledSize {
  const seen = new Set<object>();
  let isPlain = true;

  function sizeOf(value: unknown, allowed: number, depth: number): number {
    isPlain &&= typeof value !== 'function';
    if (!isObject(value)) return SIZE.value + (typeof value === 'string' ? value.length : 0);
    if (seen.has(value)) return SIZE.value;
    const isCollection = types.isMap(value) || types.isSet(value);
    const isLast = allowed < 1 || depth === 0 || ArrayBuffer.isView(value);
    isPlain &&= !isLast && (isCollection || isRecord(value) || Array.isArray(value) || types.isDate(value));
    if (isLast) return SIZE.object;
    seen.add(value);
    const [sample, scale] = sampleOf(value, Math.min(SAMPLE.perObject, Math.ceil(allowed)));
    const share = allowed / Math.max(1, sample.filter(isObject).length);
    const sum = sample.reduce((total: number, part) => total + sizeOf(part, share, depth - 1), 0);
    return SIZE.object + (isCollection ? SIZE.entry * value.size : 0) + sum * scale;
  }

  return { bytes: sizeOf(state, SAMPLE.values, SAMPLE.depth), isPlain };
}

/** @returns the parts of up to `wanted` entries, and the number of entries that each stands for */
function sampleOf(object: object, wanted: number): readonly [parts: unknown[], scale: number] {
  const isCollection = types.isMap(object) || types.isSet(object);
  const keys = isCollection || Array.isArray(object) ? undefined : Object.keys(object);
  const count = isCollection ? object.size : (keys ?? (object as unknown[])).length;
  const length = Math.min(count, wanted);
  const positions = Array.from({ length }, (_, at) => Math.floor(((at + 0.5) * count) / length));
  const scale = count / Math.max(1, length);
  if (!isCollection) return [positions.map((at) => fieldOf(object, keys?.[at] ?? at)), scale];
  const parts: unknown[] = [];
  let [at, next] = [0, 0];
  object.forEach((value: unknown, key: unknown) => {
    if (at++ !== positions[next]) return;
    next++;
    parts.push(...(types.isMap(object) ? [key, value] : [key]));
  });
  return [parts, scale];
}
