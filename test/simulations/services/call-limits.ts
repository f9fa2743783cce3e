/** The timeout, the signal and the crash count of one call of any service. */
import { getEventListeners } from 'node:events';
import { TroupeError } from '@troupe/protocol';
import { isUnsendable, limitedCall, memberStatuses } from '@troupe/service-kit';
import { CallRecord, hadNoEffect, limitStoreCall } from '@troupe/service-kit/internal';
import { ManualClock } from '../manual-clock.ts';
import type { Run } from '../model/run.ts';

/** The first of the work, the timeout and the signal decides. Concurrent calls share the signal. */
export async function limitsEpisode(run: Run): Promise<void> {
  const [clock, controller, abortAt] = [
    new ManualClock(run.choose),
    new AbortController(),
    run.pick('abort', [-1, 5, 25, 99]),
  ];
  const [{ signal }, begin] = [controller, clock.now()];
  if (abortAt < 0) controller.abort();
  clock.after(Math.max(0, abortAt), () => controller.abort());
  const calls = run.several(5, async () => {
    const [timeout, duration, hasSignal] = [
      run.pick('timeout', [0, 20, 500, Infinity]),
      run.pick('work', [10, 30]),
      run.oneIn(2, 'signal'),
    ];
    const [isWrite, isSent, isStore] = ['write', 'sent', 'store'].map((label) => !run.oneIn(3, label)) as [
      boolean,
      boolean,
      boolean,
    ];
    const record = new CallRecord(timeout, hasSignal ? signal : undefined, isWrite);
    const work = (): Promise<string> => {
      record.mayHaveEffect = isSent;
      return new Promise((resolve) => clock.after(duration, () => resolve('done')));
    };
    run.expect('a call before its start', [record.timeLeft(begin + 1), record.isOverdue(begin + 1)], [timeout, false]);
    const end = Math.min(timeout, duration, hasSignal ? abortAt : Infinity);
    const isUnknown = isStore && isWrite && isSent && end >= 0;
    const call = isStore
      ? limitStoreCall({ host: clock } as never, 'TROUPE_DHT_ABANDONED', 'a call', record, work)
      : limitedCall(clock, 'a call', { timeout, ...(hasSignal && { signal }) }, work);
    const outcome = await call.catch((error: TroupeError) => [
      error.kind,
      hadNoEffect(error),
      /may still/.test(error.message),
      /signal/.test(error.message),
    ]);
    const failure = [
      isUnknown ? 'outcome-unknown' : end === timeout ? 'timeout' : 'cancelled',
      !isUnknown,
      isUnknown,
      end === abortAt,
    ];
    run.expect(
      'a limited call',
      [outcome, clock.now() - begin],
      [end === duration ? 'done' : failure, Math.max(0, end)],
    );
    if (isStore) run.expect('whether its work should continue', record.isAwaited(0), end === duration);
    const isOverdue = record.start(begin).isOverdue(begin + 20);
    run.expect(
      'a call after 20 ms',
      [isOverdue, record.isAwaited(begin + 20)],
      [timeout <= 20, timeout > 20 && record.isAwaited(begin)],
    );
  });
  await clock.advanceAsync(30, () => run.world.sleep(0));
  await Promise.all(calls);
  run.expect(
    'the timers and listeners that remain',
    [clock.pendingTimers, getEventListeners(signal, 'abort')],
    [Number(abortAt > 30), []],
  );
  countCrashes(run);
  const code = run.deal('code', ['TROUPE_VALUE_REFUSED', 'TROUPE_FRAME_TOO_LARGE', 'TROUPE_NODE_DOWN']);
  const thrown = run.pick('thrown', [new TroupeError(code, code), code]);
  const status = (await memberStatuses(clock, ['a'], {}, () => Promise.reject(thrown))).get('a') as Error;
  run.expect(
    'a failed status',
    [status.message, isUnsendable(status)],
    [code, thrown !== code && code !== 'TROUPE_NODE_DOWN'],
  );
}

/** A call fails after three crashes of one node, or after three or more that outnumber half of the servers. */
function countCrashes(run: Run): void {
  const [record, servers, crashed] = [
    new CallRecord(0, undefined, false),
    run.pick('servers', [1, 6, 8]),
    [] as number[],
  ];
  for (let now = 1; now < 7; now++) {
    const node = run.choose('node', 3);
    const sentAt = crashed.lastIndexOf(node) + 2;
    crashed.push(node);
    const isCause = crashed.filter((each) => each === node).length >= 3 || now >= Math.max(3, (servers + 1) / 2);
    const error = new TroupeError('TROUPE_NODE_DOWN', '', { data: { node, wasInFlight: true, reason: 'it exited' } });
    run.several(2, () =>
      run.expect('a crash', [record.countLoss(error, servers, sentAt, now), record.losses], [isCause, now]),
    );
  }
}
