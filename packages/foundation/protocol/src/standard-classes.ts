/** The standard classes that can be sent without `registerClass`. They are named by their `Symbol.toStringTag`. */

import type { Class, ClassCodec } from './classes.ts';

interface StandardClass extends Class<object> {
  new (data: unknown): object;
  from(data: unknown): object;
}

const DURATION_UNITS = 'years months weeks days hours minutes seconds milliseconds microseconds nanoseconds'.split(' ');

const toPairs = (instance: object): unknown => [...(instance as Iterable<unknown>)];
const toText = (instance: object): unknown => bare(instance).toString();
/** The text of a duration would turn 1,500 milliseconds into a second and 500 milliseconds. */
const toUnits = (duration: object): unknown =>
  Object.fromEntries(DURATION_UNITS.map((unit) => [unit, Reflect.get(bare(duration), unit)]));

/** Text rounds an offset to minutes, which can select another instant. No time zone has had seconds since 1972. */
function toZonedText(instance: object): unknown {
  const time = bare(instance) as Temporal.ZonedDateTime;
  const text = time.toString();
  if (time.epochMilliseconds > Date.UTC(1973, 0) || time.equals(text)) return text;
  return text.replace(/[+-]\d\d:\d\d(?=\[)/, time.offset.padEnd(9, ':00'));
}

const ENCODERS: ReadonlyMap<string, (instance: object) => unknown> = new Map([
  ['Headers', toPairs],
  ['URLSearchParams', toPairs],
  ['URL', toText],
  ['Temporal.Duration', toUnits],
  ['Temporal.Instant', toText],
  ['Temporal.PlainDate', toText],
  ['Temporal.PlainDateTime', toText],
  ['Temporal.PlainMonthDay', toText],
  ['Temporal.PlainTime', toText],
  ['Temporal.PlainYearMonth', toText],
  ['Temporal.ZonedDateTime', toZonedText],
]);

/** Returns the standard class with this tag and its codec, if the runtime has the class. */
export function standardClass(tag: string): { type: Class<object>; codec: ClassCodec<object, unknown> } | undefined {
  const encode = ENCODERS.get(tag);
  if (encode === undefined) return undefined;
  const [outer, inner] = tag.split('.') as [string, string?];
  const found = Reflect.get(globalThis, outer);
  const type = (inner === undefined ? found : found?.[inner]) as StandardClass | undefined;
  return (
    type && { type, codec: { encode, decode: (data) => (inner === undefined ? new type(data) : type.from(data)) } }
  );
}

function bare(instance: object): object {
  const [key] = Object.keys(instance);
  if (key === undefined) return instance;
  throw new TypeError(`The added property '${key}' would be lost. Send it separately, in a plain object.`);
}
