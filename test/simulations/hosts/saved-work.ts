/** Saved work that is due while its entity cannot run, and stored data whose definition the host does not list. */
import { REQUESTED } from '../model/durable/part.ts';
import { expectBetween, expectWithin, outcomeOf, PROMPT, sleepUntil } from './checks.ts';
import { Approval, Mail, RELEASES } from './definitions.ts';
import { ALL_DEFINITIONS, type LoneHost, type Operation } from './lone-host.ts';
import { problemsOf } from './operator.ts';
import { WatchedStore } from './store.ts';

/** The first delay of a reminder that keeps ending its thread. */
const CRASH_DELAY = 5_000;
/** Generous bounds for the first delay before an entity is woken again, and for the age of a health report. */
const POSTPONEMENT_MAX = 10_000;
const STALENESS_MAX = 20_000;

/** Reminders fire on time, however many are due and whatever happens to the others. */
async function wake(host: LoneHost): Promise<void> {
  const { run, reports, store, process } = host;
  const { world } = run;
  const base = world.now + run.deal('first reminder', [3_000, 3_000, 100_000]);
  const outage = run.deal('outage', [undefined, 'errors', undefined, 'read-only']);
  const all = run.several(16, () => {
    const failures = outage === undefined ? run.pick('failed activations', [0, 0, 0, 1, 4]) : 0;
    return { ref: host.newRef(), id: run.nextId(), at: base + run.pick('offset', [0, 0, 700, 2_500]), failures };
  });
  await Promise.all(all.map(({ ref, id, at }) => ref.ask.remind({ id, at })));
  await host.close();
  await host.open();
  // A call that cannot activate its entity leaves the reminder as it is.
  const { ref: called } = run.pick('called entity', all);
  reports.broken.set(`Red/${called.key}`, []);
  const sent = [called.ask.read(), called.send.note(0)];
  run.expect('calls that cannot activate their entity', await Promise.all(sent.map(outcomeOf)), [REQUESTED, REQUESTED]);
  const slack = PROMPT + 60 * all.length;
  async function follow({ ref, id, at, failures }: (typeof all)[number]): Promise<void> {
    const attempts: number[] = [];
    let dueAt = at;
    reports.broken.set(`Red/${ref.key}`, attempts);
    for (let attempt = 0; attempt < failures; attempt++) {
      await expectWithin(run, dueAt + slack - world.now, 'an activation is attempted', () => attempts.length > attempt);
      const time = attempts[attempt] ?? 0;
      expectBetween(
        run,
        'the time of an activation',
        time,
        attempt === 0 ? at : (attempts[attempt - 1] ?? 0) + PROMPT,
        Infinity,
      );
      dueAt = time + Math.max(POSTPONEMENT_MAX, time - at);
    }
    reports.broken.delete(`Red/${ref.key}`);
    await sleepUntil(run, dueAt + slack + (outage === undefined ? 0 : POSTPONEMENT_MAX));
    const starts = reports.starts.get(id) ?? [];
    expectBetween(run, 'the starts of a reminder', starts.length, 1, outage === 'read-only' ? 2 : 1);
    expectBetween(run, 'the time of a reminder', starts[0] ?? 0, at, Infinity);
    run.expect('its failed activations and its effect', [attempts.length, await ref.ask.read()], [failures, [id]]);
  }
  async function interrupt(): Promise<void> {
    await sleepUntil(run, base - 100);
    if (outage !== undefined) store.outages.set(process.name, outage);
    await world.sleep(900);
    store.outages.clear();
  }
  const { requests } = store;
  await Promise.all([...all.map(follow), interrupt()]);
  expectBetween(run, 'the requests to the store for reminders', store.requests - requests, 0, 40 + 30 * all.length);
}

/** The reminders that a start finds overdue back off while their saves fail, and use no attempt. */
async function wakeOnFullStore(host: LoneHost): Promise<void> {
  const { run, reports, store, process } = host;
  const all = run.several(3, () => ({ ref: host.newRef(), id: run.nextId(), at: run.world.now + 1_000 }));
  await Promise.all(all.map(({ ref, id, at }) => ref.ask.remind({ id, at })));
  await host.close();
  await run.world.sleep(2_000);
  store.outages.set(process.name, 'full');
  await host.open();
  const [{ requests }, length] = [store, run.pick('outage', [2_000, 6_000])];
  await run.world.sleep(length);
  expectBetween(run, 'the requests to a full store', store.requests - requests, 0, 30 + 40 * all.length);
  store.outages.clear();
  await run.world.sleep(length + POSTPONEMENT_MAX);
  for (const { id } of all) run.expect('the starts of an overdue reminder', reports.starts.get(id)?.length, 1);
}

/** A reminder that ends its thread is retried once immediately, and then with a backoff. */
async function poison(host: LoneHost): Promise<void> {
  const { run, reports, system } = host;
  if (system.nodes.length === 1) return;
  const [{ ask }, id, at] = [host.newRef(), run.nextId(), run.world.now + PROMPT];
  await ask.remind({ id, at, kind: 'exit' });
  const retries = run.choose('retries', 2);
  await sleepUntil(run, at + (retries + 0.8) * CRASH_DELAY);
  run.expect('the starts of a reminder that ends its thread', reports.starts.get(id)?.length, 2 + retries);
  await ask.erase();
  await run.world.sleep(2 * CRASH_DELAY);
  reports.active.clear();
}

/** Health reports a reminder that waits for code, until the code is back. */
async function rollBack(host: LoneHost): Promise<void> {
  const { run, reports, system } = host;
  const [type, kind] = run.deal('missing code', [
    ['Green', 'note'],
    ['Red', 'noteNew'],
    ['Versioned', 'note'],
  ]);
  const [ref, id, at] = [host.newRef(type), run.nextId(), run.world.now + 1_000];
  await ref.ask.remind({ id, at, kind });
  await host.close();
  await host.open({ entities: [RELEASES[1].Red, RELEASES[1].Versioned] });
  const code = {
    Green: 'the definition Green',
    Red: "the handler 'noteNew' of Red",
    Versioned: 'version 2 of Versioned',
  }[type];
  let waited = 0;
  for (const ticks of run.several(3, () => run.deal('wait', [500, 14_000, 70_000]))) {
    await sleepUntil(run, at + (waited += ticks));
    const reasons = (await system.health()).parts.flatMap(({ state, reason }) =>
      state === 'ok' ? [] : [reason.includes(code)],
    );
    run.expect(`whether health asks for ${code}`, [reasons, reports.starts.has(id)], [[true], false]);
  }
  await host.close();
  await host.open();
  await run.world.sleep(Math.max(POSTPONEMENT_MAX, waited / 2) + 2 * PROMPT);
  run.expect('a reminder whose code is back', [reports.starts.get(id)?.length, await problemsOf(system)], [1, []]);
}

/** Starts on an empty store, adds and removes data, and lists only some of the definitions in between. */
async function unlist(host: LoneHost): Promise<void> {
  const { run, system, process } = host;
  await host.close();
  const store = (host.store = new WatchedStore(run));
  const holdings = new Map<string, 'ok' | 'degraded'>();
  for (let round = 0; round < 2; round++) {
    await host.open();
    const { workflows, queues } = host.app;
    for (const kind of run.several(6, () =>
      run.pick('data', ['state', 'erased', 'job', 'ended run', 'ended run', 'run']),
    )) {
      const [{ ask }, id] = [host.newRef('Green'), `${run.nextId()}`];
      if (kind === 'job') await queues.enqueue(Mail, 0).then(() => holdings.set('queue:Mail', 'degraded'));
      else if (kind === 'state') await ask.note(0).then(() => holdings.set('Green', 'ok'));
      else if (kind === 'erased') await ask.note(0, { requestId: id }).then(() => ask.erase());
      else {
        await workflows.begin(Approval, null, { id });
        if (kind === 'ended run')
          await workflows.send(Approval, id, 'approved', null).then(() => workflows.result(Approval, id));
        holdings.set('workflow:Approval', kind === 'run' ? 'degraded' : (holdings.get('workflow:Approval') ?? 'ok'));
      }
    }
    await host.close();
    const kept = run.deal('kept list', ['entities', 'queues', 'workflows', undefined]);
    await host.open({
      entities: [RELEASES[2].Red],
      queues: [],
      workflows: [],
      ...(kept && { [kept]: ALL_DEFINITIONS[kept] }),
    });
    // The check is repeated if the store fails.
    if (run.oneIn(3, 'failed check')) {
      store.outages.set(process.name, 'errors');
      await run.world.sleep(run.pick('outage', [1_500, STALENESS_MAX]));
      store.outages.clear();
      await run.world.sleep(STALENESS_MAX);
    }
    await run.world.sleep(3_000);
    const listed = kept && { entities: 'Green', queues: 'queue:Mail', workflows: 'workflow:Approval' }[kept];
    const expected = [...holdings].flatMap(([type, state]) => (type === listed ? [] : [`durable/${type} ${state}`]));
    const { parts } = await system.health();
    const found = parts.filter(({ type, name }) => type === 'definitions' && name !== 'durable');
    run.expect(
      'the data without a definition',
      found.map(({ name, state }) => `${name} ${state}`).sort(),
      expected.sort(),
    );
    await host.close();
  }
  await host.open();
}

export const SAVED_WORK_OPERATIONS: Readonly<Record<string, Operation>> = {
  reminders: wake,
  'reminders on a full store': wakeOnFullStore,
  'a reminder that ends its thread': poison,
  'saved work without its code': rollBack,
  'data without its definition': unlist,
};
