/** Calls that time out, are cancelled, pile up, or are malformed. */
import { getEventListeners } from 'node:events';
import { start } from '@troupe/entity';
import { encodeValue } from '@troupe/entity/extension';
import { routerFor } from '@troupe/entity/internal';
import { createSystem } from '@troupe/threads';
import { expectBetween, failureOf, NOT_STARTED, outcomeOf, PROMPT, STOPPED, TIMEOUT, UNAVAILABLE } from './checks.ts';
import { RELEASES } from './definitions.ts';
import { refOf } from './fleet.ts';
import { shardOf } from './layout.ts';
import type { LoneHost, Operation } from './lone-host.ts';

const BLOCKED = 1_000;
const PENDING_MAX = 65_536;
/** A shard with so few pending calls is not affected by the others. */
const FEW_CALLS = 8;

/** The calls wait for a handler, and so have been sent, or for their shard to get an owner. */
async function limitCalls(host: LoneHost): Promise<void> {
  const { run, store } = host;
  const { world } = run;
  const ref = host.newRef();
  const areSent = run.deal('obstacle', [true, false]);
  if (areSent) void ref.ask.wait({ id: 0, ticks: BLOCKED });
  else await host.unassign(ref);
  const since = world.now;
  const [applied, unknown]: [number[], number[]] = [[], []];
  async function call(): Promise<void> {
    const [id, controller] = [run.nextId(), new AbortController()];
    const timeout = run.pick('timeout', [5_000, Infinity, 330, 730]);
    const abortAt = run.pick('abort', [Infinity, Infinity, 0, 130, 530]);
    if (abortAt === 0) controller.abort();
    else if (abortAt < BLOCKED) void world.sleep(abortAt).then(() => controller.abort());
    const end = Math.min(timeout, abortAt, BLOCKED);
    const [code, kind] = end === timeout ? [TIMEOUT, 'timeout'] : ['TROUPE_ASK_CANCELLED', 'cancelled'];
    const isUnknown = areSent && end > 0;
    (end === BLOCKED ? applied : isUnknown ? unknown : []).push(id);
    const outcome = await ref.ask.note(id, { timeout, signal: controller.signal }).catch(failureOf);
    run.expect(
      'a call with limits',
      outcome,
      end === BLOCKED ? undefined : `${code} ${isUnknown ? 'outcome-unknown' : kind}`,
    );
    expectBetween(
      run,
      'its delay',
      world.now - since - end,
      0,
      end === abortAt ? 5 : end === timeout ? 130 : 2 * PROMPT,
    );
    run.expect('the listeners that it leaves', getEventListeners(controller.signal, 'abort'), []);
  }
  await Promise.all([...run.several(12, call), world.sleep(BLOCKED).then(() => store.outages.clear())]);
  const ids = (await ref.ask.read()).filter((id) => !unknown.includes(id));
  run.expect('the effects of calls with limits', ids, applied);
}

/** Fills the queue of a shard without an owner in stages. Another shard gets only a few calls. */
export async function overload(host: LoneHost): Promise<void> {
  const { run, store, process } = host;
  const [busy, ...others] = [host.newRef(), host.newRef(), host.newRef(), host.newRef()];
  const other = others.find(({ key }) => shardOf('Red', key) !== shardOf('Red', busy.key)) as typeof busy;
  await host.unassign(busy);
  const counts = new Map([busy, other].map((ref) => [ref, 0]));
  const [ended, rooms]: [Promise<string>[], Promise<void>[]] = [[], []];
  const controller = new AbortController();
  let pending = 0;
  const send = (ref: typeof busy, count: number): void => {
    const options = { timeout: Infinity, ...(ref === other && { signal: controller.signal }) };
    for (let sent = 0; sent < count; sent++) ended.push(outcomeOf(ref.ask.read(undefined, options)));
    counts.set(ref, (counts.get(ref) as number) + count);
    pending += count;
  };
  const promptly = <T>(work: Promise<T>): Promise<string> =>
    Promise.race([outcomeOf(work), run.world.sleep(20).then(() => 'waits')]);
  async function expectRoom(ref: typeof busy, expected: string): Promise<void> {
    const room = ref.room();
    rooms.push(room);
    run.expect(`room with ${counts.get(ref)} of ${pending} calls`, await promptly(room), expected);
  }
  send(busy, FEW_CALLS);
  await expectRoom(busy, 'ok');
  send(busy, PENDING_MAX - pending);
  await expectRoom(busy, 'waits');
  run.expect('a call beyond the limit', await promptly(busy.ask.read()), 'TROUPE_MAILBOX_FULL');
  send(other, FEW_CALLS);
  await expectRoom(other, 'ok');
  controller.abort();
  await expectRoom(busy, 'waits');
  store.outages.set(process.name, 'errors');
  run.expect(
    'the calls that have piled up',
    new Set(await Promise.all(ended)),
    new Set([UNAVAILABLE, 'TROUPE_ASK_CANCELLED']),
  );
  run.expect('room afterwards', await promptly(Promise.all(rooms)), 'ok');
  store.outages.clear();
  await run.world.sleep(2 * PROMPT);
}

const payload = encodeValue('payload', 0);
const context = { trace: 't' };
const DELIVERY = { from: 'Red/', store: 's', sequence: [1, 2], previous: [1, 1] };
const CALLS: readonly object[] = [
  { type: 'Red', key: 'k', kind: 'read', requestId: 'r', origin: { chain: ['c'], context } },
  { payload: { op: 'deliver', kind: 'note', payload, context, ...DELIVERY } },
  { payload: { op: 'send', kind: 'note', payload, context } },
  { payload: { op: 'list', after: '' } },
  { payload: { op: 'retry', id: 'i' } },
  { payload: { op: 'probe', path: ['p'] } },
];

/** Lists the copies of a value in which one field, at any depth, has another type. */
function corruptionsOf(value: object): object[] {
  return Object.entries(value).flatMap(([name, field]) => {
    const isNested = typeof field === 'object' && !(field instanceof Uint8Array);
    const ofList = Array.isArray(field) ? ['xy', ...(typeof field[0] === 'number' ? [[1]] : [])] : [];
    const own = name === 'origin' ? [] : [true, ...(name === 'context' ? [null] : []), ...ofList];
    const wrong = [...own, ...(isNested ? corruptionsOf(field) : [])];
    return wrong.map((each) => Object.assign(Array.isArray(value) ? [] : {}, value, { [name]: each }));
  });
}

const MALFORMED = [...CALLS.flatMap(corruptionsOf), { key: 'k'.repeat(513) }, { key: [] }];
const WELL_FORMED = [...CALLS, { key: 'k'.repeat(512) }];

/** Calls can come from other processes, so a host validates them. */
async function sendRawCalls({ run, system }: LoneHost): Promise<void> {
  async function send(fields: object, expected: string): Promise<void> {
    const usual = { type: 'Red', key: `k${run.nextId()}`, kind: null, payload: undefined, requestId: undefined };
    const outcome = await outcomeOf(routerFor(system.kernel, 'Red').call({ ...usual, ...fields, timeout: 2 * PROMPT }));
    run.expect(`the call ${JSON.stringify(fields)}`, outcome, expected);
  }
  await Promise.all([
    ...run.several(MALFORMED.length, () => send(run.deal('malformed call', MALFORMED), NOT_STARTED)),
    ...run.several(WELL_FORMED.length, () => send(run.deal('raw call', WELL_FORMED), 'ok')),
  ]);
}

async function listStuck(host: LoneHost): Promise<void> {
  const { run, app } = host;
  const refs = run.several(4, () => host.newRef());
  const ended: Promise<void>[] = [];
  for (const ref of refs) {
    ended.push(ref.ask.wait({ id: 0, ticks: 5 * BLOCKED }, { timeout: Infinity }));
    await run.world.sleep(BLOCKED);
  }
  const young = run.choose('young handlers', refs.length);
  const stuck = await app.entities.stuck({ longerThan: young * BLOCKED + BLOCKED / 2 });
  const keysOf = (all: readonly { readonly key: string }[]): string[] => all.map(({ key }) => key);
  run.expect('the stuck handlers', keysOf(stuck), keysOf(refs.slice(0, refs.length - young)));
  await Promise.all(ended);
}

/** The next save of the entity notices the loss, and all entities of its node continue from the stored state. */
async function loseCommit(host: LoneHost): Promise<void> {
  const { run, store } = host;
  const [first, ...others] = [host.newRef(), ...run.several(4, () => host.newRef())];
  await run.world.sleep(BLOCKED);
  store.losesCommits = true;
  await Promise.all([first, ...others].map(({ ask }) => ask.note(0)));
  store.losesCommits = false;
  run.expect('a call after a lost commit', await outcomeOf(first.ask.note(1)), UNAVAILABLE);
  const { node } = await first.ask.where();
  for (const { ask } of [first, ...others])
    if ((await ask.where()).node === node) run.expect('a state after a lost commit', await ask.read(), []);
}

/** Entities that are not durable work without the store. */
async function useVolatile(host: LoneHost): Promise<void> {
  const { run, store, process } = host;
  const [volatile, durable] = [host.newRef('Volatile'), host.newRef()];
  await run.world.sleep(BLOCKED);
  store.outages.set(process.name, 'errors');
  const results = await Promise.all([volatile, durable].map(({ ask }) => ask.add({ id: 0 }).catch(failureOf)));
  store.outages.clear();
  run.expect('calls without the store', results, [[0], `${UNAVAILABLE} unavailable`]);
  run.expect('the states afterwards', [await volatile.ask.read(), await durable.ask.read()], [[0], []]);
}

/** Another system with its own directory gets a burst of work. A drain finishes it, and the next system finds it. */
async function drainBurst({ run, reports }: LoneHost): Promise<void> {
  const storage = { directory: `data${run.nextId()}` };
  const open = async (nodes: 1 | 'inline') => {
    const system = await createSystem({ nodes });
    await start(system, { entities: [RELEASES[2].Blue], storage });
    return [system, (id: number) => refOf(system, { type: 'Blue', key: `k${id}` })] as const;
  };
  const [first, onFirst] = await open(1);
  const at = run.world.now + 3 * BLOCKED;
  const verbs = run.deal('verbs', [
    ['remind', 'ask'],
    ['remind', 'send', 'note'],
  ]);
  const work = Array.from(
    { length: 12 + run.choose('burst', 12) },
    () => [run.nextId(), run.deal('verb', verbs)] as const,
  );
  const sent = work.map(([id, verb]) => {
    const ref = onFirst(id);
    if (verb === 'note') return ref.ask.note(id);
    return verb === 'remind' ? ref.ask.remind({ id, at }) : ref[verb].add({ id, ticks: 1.5 * BLOCKED });
  });
  await Promise.all([...sent, first.drain()]);
  run.expect('a call after a drain', await outcomeOf(onFirst(0).ask.read()), STOPPED);
  const [second, onSecond] = await open('inline');
  await run.world.sleep(3 * BLOCKED);
  for (const [id, verb] of work)
    run.expect(
      `the starts and the effect of '${verb}'`,
      [reports.starts.get(id)?.length, await onSecond(id).ask.read()],
      [1, [id]],
    );
  await second.drain();
}

export const CALL_OPERATIONS: Readonly<Record<string, Operation>> = {
  'calls with limits': limitCalls,
  'raw calls': sendRawCalls,
  'stuck handlers': listStuck,
  'a lost commit': loseCommit,
  'an entity that is not durable': useVolatile,
  'a drain during a burst': drainBurst,
};
