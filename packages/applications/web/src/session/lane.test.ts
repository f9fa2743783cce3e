import { type ClientHost, createError } from '@troupe/service-kit';
import { expect, it } from 'vitest';
import { type CallRoute, callRoute, guardOf } from '../routes/route.ts';
import { Calls } from '../server/calls.ts';
import type { Limits } from '../server/options.ts';
import { Lane } from './lane.ts';

it('repeats a read that has overtaken a bounced write', async () => {
  const host = {} as ClientHost;
  const lane = new Lane(host, new Calls({} as Limits, host.log));
  const send = (writer: string | undefined, call: CallRoute['call']) =>
    new Promise((resolve) => {
      const route = { ...callRoute(guardOf('counter', Boolean), call), writer };
      const rest = { label: '', admitted: {} as never, requestId: '', deadline: Infinity, signal: AbortSignal.any([]) };
      void lane.run((onSent) =>
        lane.call({ ...rest, route, onSent, onAnswer: (item) => void resolve(item?.value?.[0]) }),
      );
    });
  const overtaken = Promise.withResolvers<void>();
  let [count, attempts] = [0, 0];
  const write = send('add', async (_request, { onSent }) => {
    onSent?.();
    await overtaken.promise;
    if (++attempts === 1) throw createError('TROUPE_ENTITY_OUT_OF_ORDER', 'An earlier call is missing.');
    return ++count;
  });
  const read = send(undefined, async () => {
    const seen = count;
    overtaken.resolve();
    await write;
    return seen;
  });
  expect([await write, await read]).toEqual([1, 1]);
});
