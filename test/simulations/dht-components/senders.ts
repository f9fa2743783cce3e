/** The models of the components through which a client sends requests to members. */

import type { BatchRequest } from '@troupe/dht';
import { type ErrorCode, nodeId, TroupeError } from '@troupe/protocol';
import type { ClientHost } from '@troupe/service-kit';
import { BatchSender } from '../../../packages/dht/src/service/batch-sender.ts';
import { MemberRefs } from '../../../packages/dht/src/service/member-refs.ts';
import { UsageReports, usageTopic } from '../../../packages/dht/src/service/usage-reports.ts';
import type { Trial } from './trial.ts';

const MEMBER = nodeId('a');
const WINDOW = 512;
const [TIMEOUT, FULL, DEAD] = ['TROUPE_ASK_TIMEOUT', 'TROUPE_MAILBOX_FULL', 'TROUPE_DEAD_REF'] as const;

const errorOf = (code: ErrorCode): Error => new TroupeError(code, 'A simulated failure.');

function refsOf(
  trial: Trial,
  find: () => ((request: BatchRequest) => Promise<unknown>) | undefined,
  isNodeUp = () => true,
): MemberRefs {
  const whereis = async (_: string, request = find()) => request && { ask: { request } };
  return new MemberRefs({ ...trial.host, whereis, isNodeUp, defaults: new Map() } as unknown as ClientHost, 'store');
}

/** Requests are sent in order while their window has capacity. After a timeout, only a probe is sent until it is answered. */
export async function batchSender(trial: Trial): Promise<void> {
  /** The asks in flight, by token. A probe has none. */
  const asks: ({ token: number } & PromiseWithResolvers<unknown>)[] = [];
  const refs = refsOf(trial, () => ({ token = -1 }) => {
    const ask = { token, ...Promise.withResolvers() };
    asks.push(ask);
    return ask.promise;
  });
  const sender = new BatchSender(trial.host, refs, Infinity);
  const windows = [0, 1].map(() => ({
    sent: new Map<number, number>(),
    waiting: [] as [token: number, cost: number][],
  }));
  const [outcomes, expected] = [new Map<number, unknown>(), new Map<number, unknown>()];
  let [isHanging, tokens] = [false, 0];
  const advance = ({ sent, waiting }: (typeof windows)[number]): void => {
    if (isHanging) for (const [token] of waiting.splice(0)) expected.set(token, 'not-sent');
    while (waiting.length > 0 && sent.values().reduce((a, b) => a + b, 0) < WINDOW)
      sent.set(...(waiting.shift() as [number, number]));
  };
  const send = (): void => {
    const [token, window, length, kibibytes] = [
      tokens++,
      trial.pick(windows),
      trial.pick([1, 64, 128]),
      trial.choose(2),
    ];
    const operations = Array(length).fill({ kind: 'put', key: '', value: '.'.repeat(1_024 * kibibytes) });
    const kind = window === windows[0] ? 'batch' : 'reserve';
    sender.send(MEMBER, { kind, operations, token, epoch: 1 } as BatchRequest, (outcome) =>
      outcomes.set(token, outcome),
    );
    window.waiting.push([token, kind === 'batch' ? Math.max(WINDOW / 8, length * (1 + kibibytes)) : WINDOW / 16]);
    advance(window);
  };
  const answer = (): void => {
    const probe = asks.findIndex(({ token }) => token === -1);
    const [ask] = asks.splice(probe >= 0 && trial.oneIn(2) ? probe : trial.choose(asks.length), 1) as [
      (typeof asks)[number],
    ];
    const code = trial.oneIn(2) ? trial.pick([TIMEOUT, FULL, DEAD, 'TROUPE_NODE_DOWN']) : undefined;
    if (code === undefined) ask.resolve('reply');
    else ask.reject(errorOf(code));
    if (code === FULL) return;
    isHanging = code === TIMEOUT || (isHanging && ask.token !== -1);
    const window = windows.find(({ sent }) => sent.delete(ask.token));
    if (window === undefined) return;
    expected.set(ask.token, code === undefined ? 'reply' : code === DEAD ? 'not-sent' : 'no-reply');
    advance(window);
  };
  for (let step = 0; step < 80; step++) {
    if (asks.length > 0 && !trial.oneIn(4)) answer();
    else for (let left = trial.choose(10); left >= 0; left--) send();
    await trial.world.sleep(2);
    const inFlight = [...windows.flatMap(({ sent }) => [...sent.keys()]), ...(isHanging ? [-1] : [])];
    trial.expect('the requests in flight', asks.map(({ token }) => token).sort(), inFlight.sort());
    trial.expect('the outcomes', [outcomes, sender.isHanging(MEMBER)], [expected, isHanging]);
    for (const map of [outcomes, expected]) map.clear();
  }
  await fullBuffer(trial);
}

/** A member whose buffer stays full for the whole timeout counts as hanging. */
async function fullBuffer(trial: Trial): Promise<void> {
  const { world } = trial;
  const [began, timeout, fullFor] = [world.now, 3, trial.choose(8)];
  const refs = refsOf(trial, () => async () => (world.now < began + fullFor ? Promise.reject(errorOf(FULL)) : 'reply'));
  const sender = new BatchSender(trial.host, refs, timeout);
  const outcome = await new Promise((done) => sender.send(MEMBER, { kind: 'reserve', token: 0, epoch: 1 }, done));
  const expected = fullFor > timeout ? ['not-sent', timeout, true] : ['reply', fullFor, false];
  trial.expect('a request to a full buffer', [outcome, world.now - began, sender.isHanging(MEMBER)], expected);
}

/** An ask reaches the current incarnation of a member once, and looks up its name only after a change. */
export async function memberRefs(trial: Trial): Promise<void> {
  let [incarnation, known, lookups, received] = [0, -1, 0, 0];
  let condition = '';
  const request = async (own: number) => {
    if (own !== incarnation) throw errorOf(DEAD);
    received++;
    if (condition === 'slow') throw errorOf(TIMEOUT);
    return condition === 'rejects' ? { kind: 'failed', code: 'TROUPE_DHT_INVALID', message: '' } : { kind: 'done' };
  };
  const find = () => (++lookups && condition === 'stopped' ? undefined : request.bind(undefined, incarnation));
  const refs = refsOf(trial, find, () => condition !== 'down');
  const outcomes = {
    up: 'done',
    slow: TIMEOUT,
    rejects: 'TROUPE_DHT_INVALID',
    down: 'TROUPE_DHT_UNAVAILABLE',
    stopped: 'TROUPE_DHT_UNAVAILABLE',
  };
  for (let step = 0; step < 30; step++) {
    const [name, expected] = trial.pick(Object.entries(outcomes));
    [condition, lookups, received] = [name, 0, 0];
    if (name === 'stopped' || trial.oneIn(5)) incarnation++;
    const outcome = await refs.ask(MEMBER, { kind: 'status' }, {}).then(
      ({ kind }) => kind,
      ({ code }) => code,
    );
    trial.expect('an ask', [outcome, received], [expected, Number(expected !== outcomes.down)]);
    if (known === incarnation) trial.expect('the lookups of a known member', lookups, 0);
    if (received > 0) known = incarnation;
    if (received === 0) {
      const error = await refs.send(MEMBER, { kind: 'status' }, {}).catch((reason: unknown) => reason);
      trial.expect('the request is known to be undelivered', refs.failed(MEMBER, error), true);
    }
  }
}

/** Each store that is in use is reported once a second. */
export function usageReports(trial: Trial): void {
  const published: unknown[] = [];
  const reports = new UsageReports({ use: () => ({ publish: (topic: unknown) => published.push(topic) }) } as never);
  for (let interval = 0, began = 0; interval < 5; interval++, began += trial.pick([1_000, 2_500])) {
    const uses = [0, trial.choose(1_000), 999].map((delay) => [trial.pick(['a', 'b']), began + delay] as const);
    for (const [store, now] of uses) reports.report(store, now);
    trial.expect(
      'the reported stores',
      published.splice(0),
      [...new Set(uses.map(([store]) => store))].map(usageTopic),
    );
  }
}
