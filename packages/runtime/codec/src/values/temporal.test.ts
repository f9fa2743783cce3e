import * as util from 'node:util';
import { expect, it } from 'vitest';
import { Decoder, Encoder, valueInspector } from '../index.ts';

function send<T>(value: T): T {
  const bytes = new Encoder({ inspector: valueInspector(util) }).encode(value);
  return new Decoder().decode(bytes, 0, bytes.length) as T;
}

it.each([
  Temporal.Instant.from('2024-03-01T10:00:00.123456789Z'),
  Temporal.ZonedDateTime.from('2024-10-27T02:30:00+01:00[Europe/Berlin]'),
  Temporal.PlainDate.from('2024-02-29'),
  Temporal.PlainDateTime.from('2024-02-29T10:00:00.000000001'),
  Temporal.PlainTime.from('23:59:59.5'),
  Temporal.PlainYearMonth.from('2024-02'),
  Temporal.PlainMonthDay.from('02-29'),
  Temporal.Duration.from({ hours: 30, minutes: 5 }),
])('a Temporal value keeps its class and its value: %s', (value) => {
  const received = send(value);
  expect([received.constructor, String(received)]).toEqual([value.constructor, String(value)]);
});

it('a duration keeps its units', () => {
  expect(send(Temporal.Duration.from({ milliseconds: 1_500 })).milliseconds).toBe(1_500);
});

it('a zoned time keeps its instant where the offset has changed by seconds', () => {
  const change = Temporal.ZonedDateTime.from('1952-01-01[Pacific/Niue]').getTimeZoneTransition('next');
  for (let seconds = -30; seconds <= 30; seconds++) {
    const time = (change as Temporal.ZonedDateTime).add({ seconds });
    expect(send(time).epochNanoseconds).toBe(time.epochNanoseconds);
  }
});

it('a zoned time whose text cannot be read is rejected when it is sent', () => {
  const earliest = new Temporal.ZonedDateTime(-8_640_000_000_000_000_000_000n, 'America/New_York');
  expect(() => send(earliest)).toThrow(expect.objectContaining({ code: 'TROUPE_VALUE_REFUSED' }));
});
