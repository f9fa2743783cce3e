import { expect, it } from 'vitest';
import { Kind } from './framing.ts';
import type { Link } from './link.ts';
import { UnreadFrames } from './unread-frames.ts';

it('drops the repeats of a frame until a receipt covers it, even if an earlier receipt is lost', () => {
  const timers: (() => void)[] = [];
  const after = (_delay: number, fire: () => void) => {
    timers.push(fire);
    return () => {};
  };
  const ids: number[] = [];
  const link = { send: (_kind, id, _body) => ids.push(id) > 0 } as Link;
  const unread = new UnreadFrames({ after, nextTurn: async () => {} }, link);
  const send = (text: string): boolean => unread.send(Kind.Message, 0, Buffer.from(text));
  expect(['a', 'a'].map(send)).toEqual([true, false]);
  timers.pop()?.();
  expect(send('a')).toBe(false);
  timers.pop()?.();
  const receipt = ids.at(-1) as number;
  expect(send('b')).toBe(true);
  unread.onReceipt(receipt);
  expect(['a', 'b'].map(send)).toEqual([true, false]);
});
