import { randomBytes } from 'node:crypto';
import { expect, it } from 'vitest';
import { Sealer } from './sealer.ts';

const secret = randomBytes(32);
const pair = () => [new Sealer(secret), new Sealer(secret)] as const;

it.each([0, 1, 5_956, 5_957, 5_958, 11_914, 100_000])(
  'carries %i bytes in distinct payloads below 8,000 bytes',
  (size) => {
    const [sender, receiver] = pair();
    const message = Buffer.alloc(size, 'private');
    const payloads = [...sender.seal('news', message), ...sender.seal('news', message)];
    expect(new Set(payloads).size).toBe(payloads.length);
    expect(payloads.filter((each) => each.length >= 8_000 || Buffer.from(each, 'base64').includes('private'))).toEqual(
      [],
    );
    expect(payloads.flatMap((each) => receiver.open('news', each) ?? []).map((each) => message.equals(each))).toEqual([
      true,
      true,
    ]);
  },
);

it('rejects a changed byte, another key, another channel and a repeat', () => {
  const [sender, receiver] = pair();
  const [payload = ''] = sender.seal('news', Buffer.from('text'));
  const bytes = Buffer.from(payload, 'base64');
  for (const [at, byte] of bytes.entries()) {
    expect(() => receiver.open('news', Buffer.from(bytes.with(at, byte ^ 1)).toString('base64'))).toThrow();
    expect(() => receiver.open('news', bytes.toString('base64', 0, at))).toThrow();
  }
  expect(() => new Sealer(randomBytes(32)).open('news', payload)).toThrow();
  expect(() => receiver.open('other', payload)).toThrow();
  expect(receiver.open('news', payload)).toEqual(Buffer.from('text'));
  expect(() => receiver.open('news', payload)).toThrow(/Repeated/);
});

it.each([0, 1, 2])('drops a message that lacks fragment %i, and delivers the next', (missing) => {
  const [sender, receiver] = pair();
  const payloads = [
    ...sender.seal('news', Buffer.alloc(15_000)).toSpliced(missing, 1),
    ...sender.seal('news', Buffer.from('next')),
  ];
  expect(payloads.flatMap((each) => receiver.open('news', each) ?? [])).toEqual([Buffer.from('next')]);
});
