/** Node's clocks, read from the simulated process. */
import type { Call, StandIns } from './stand-in.ts';

const wall = ({ thread }: Call): number => thread.host.clock.wall();
const uptime = ({ thread }: Call): number => thread.uptime;
const atWallTime = (call: Call): unknown => call.original(wall(call));
const file = (call: Call, parts: unknown, name: unknown, options?: object): unknown =>
  call.original(parts, name, { ...options, lastModified: wall(call) });
const instant = (call: Call): Temporal.Instant => Temporal.Instant.fromEpochMilliseconds(Math.floor(wall(call)));
const zoned = (call: Call, zone: Temporal.TimeZoneLike = Temporal.Now.timeZoneId()): Temporal.ZonedDateTime =>
  instant(call).toZonedDateTimeISO(zone);

export const CLOCKS: StandIns = {
  'Date.now': wall,
  'new Date()': atWallTime,
  'Date()': (call) => String(new Date(wall(call))),
  'Intl.DateTimeFormat#format without a date': atWallTime,
  'Intl.DateTimeFormat.formatToParts': atWallTime,
  'Temporal.Now.instant': instant,
  'Temporal.Now.zonedDateTimeISO': zoned,
  'Temporal.Now.plainDateTimeISO': (call, zone?: Temporal.TimeZoneLike) => zoned(call, zone).toPlainDateTime(),
  'Temporal.Now.plainDateISO': (call, zone?: Temporal.TimeZoneLike) => zoned(call, zone).toPlainDate(),
  'Temporal.Now.plainTimeISO': (call, zone?: Temporal.TimeZoneLike) => zoned(call, zone).toPlainTime(),
  File: file,
  'buffer.File': file,
  'event.timeStamp': uptime,
  'performance.now': uptime,
  'performance.timeOrigin': (call) => wall(call) - uptime(call),
  'performance.mark': (call, name: string, options?: object) =>
    call.original(name, { startTime: uptime(call), ...options }),
  'performance.measure'(call, name: string, from?: string | { start?: unknown; duration?: number }, end?: string) {
    const options = typeof from === 'string' ? { start: from } : { ...from };
    const hasEnd = options.start !== undefined && options.duration !== undefined;
    return call.original(name, hasEnd ? options : { end: end ?? uptime(call), ...options });
  },
  'process.uptime': (call) => uptime(call) / 1_000,
  'process.hrtime.bigint': ({ thread }) => BigInt(thread.host.clock.now()) * 1_000_000n,
  'process.hrtime'({ thread }, [seconds, nanoseconds]: [number, number] = [0, 0]) {
    const elapsed = (thread.host.clock.now() - seconds * 1_000) * 1e6 - nanoseconds;
    const whole = Math.floor(elapsed / 1e9);
    return [whole, elapsed - whole * 1e9];
  },
};
