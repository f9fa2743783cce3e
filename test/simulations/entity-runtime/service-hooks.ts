/** Uses what queues and workflows get from the runtime: indexes, versions, scoped ids, and work that outlives its entity. */
import { defineResource } from '@troupe/actors';
import { type BackgroundContext, type EntityContext, start } from '@troupe/entity';
import { EntityServiceHandle, Revocable, serviceOf, startNamespace, tellReliably } from '@troupe/entity/extension';
import { detachBackground, partOf, ShardHost, throwIfAborted } from '@troupe/entity/internal';
import { REQUESTED } from '../model/durable/part.ts';
import { attempt, type Harness, SLACK, type Workload } from './harness.ts';
import { type Code, type Payload, Programmable } from './programmable.ts';

interface State {
  label: string | undefined;
  version: number;
  count: number;
}

const TYPE = 'workflow:Job';
const IDLE = 200;

class Jobs extends EntityServiceHandle {}

export class ServiceHooks implements Workload {
  readonly steps: number = 48;
  readonly expectedLogs: RegExp = /^dropped a message|^a requestId/;
  readonly operations: Workload['operations'] = {
    relabel: [7, () => this.#relabel()],
    'repeat a scoped id': [1, () => this.#repeat()],
    'tell another store': [1, () => this.#tellAcross()],
    'add work with low memory': [1, () => this.#addWork()],
    'detach work': [2, () => this.#detach()],
    'wait for lasting work': [2, () => this.#awaitLasting()],
    'revoke code': [2, () => this.#revoke()],
  };
  readonly #harness: Harness;
  readonly #job: Programmable<State>;
  /** It is in the application's namespace, and in another store. */
  readonly #outsider: Programmable<null>;
  #onReleasing: ((state: State, ctx: EntityContext<State>) => void) | undefined;
  #addsWork = false;

  constructor(harness: Harness) {
    this.#harness = harness;
    harness.store.storeId = harness.run.pick('store id', ['store', undefined]);
    this.#outsider = new Programmable(harness, 'Outsider', { init: () => null });
    harness.definitions = [];
    this.#job = new Programmable<State>(harness, TYPE, {
      init: () => ({ label: 'new', version: 1, count: 0 }),
      idle: IDLE,
      version: 2,
      migrate: (state) => state,
      hooks: {
        indexOf: ({ label }) => label,
        versionOf: ({ version }) => version,
        requestScope: (_state, payload) => `${(payload as Payload)[1]}`,
        releasing: (state, ctx) => this.#onReleasing?.(state, ctx),
        addsWork: () => this.#addsWork,
      },
    });
    harness.start = (system, options) =>
      startNamespace(
        system,
        'workflow',
        { ...options, name: 'jobs' },
        (lifetime) => new Jobs(lifetime, 'workflow'),
      ) as never;
  }

  /** The sweeps of a quiet service back off to ten seconds. */
  finish(): Promise<void> {
    return this.#harness.sleep(10_000);
  }

  get #host(): ShardHost {
    return partOf(this.#harness.system.kernel, ShardHost, 'workflow');
  }

  #newKey(): string {
    return `${this.#harness.run.nextId()}`;
  }

  /** An entity has the one index row of its label. Its first save in an activation restores a row that was lost. */
  async #relabel(): Promise<void> {
    const harness = this.#harness;
    const { run, store } = harness;
    const [label, version] = [
      run.deal('label', ['a', 'a', 'a', 'b', undefined, 'erased']),
      run.pick('version', [1, 2]),
    ];
    if (run.oneIn(3, 'passivated')) {
      await harness.sleep(2 * IDLE);
      store.others.delete(`${TYPE}#${label}/indexed`);
    }
    const reply = await this.#job.write('indexed', (state, ctx) => {
      Object.assign(state, { label, version, count: state.count + 1 });
      if (label === 'erased') ctx.erase();
      return serviceOf(ctx).name;
    });
    run.expect(
      'the reply, the index and the version',
      [reply, [...store.others].filter((id) => id.endsWith('/indexed')), store.rows.get(`${TYPE}/indexed`)?.version],
      [
        'jobs',
        label && label !== 'erased' ? [`${TYPE}#${label}/indexed`] : [],
        label === 'erased' ? undefined : version,
      ],
    );
  }

  /** The replies of a service outlive an erase, and its set-aside messages do not prevent one. */
  async #repeat(): Promise<void> {
    const [{ run }, job, key] = [this.#harness, this.#job, this.#newKey()];
    const applied: unknown[] = [];
    const [code] = job.payload((_state, _ctx, scope) => applied.push(scope));
    for (const scope of run.several(8, () => run.pick('scope', ['x', 'y', undefined]))) {
      if (scope === undefined) {
        await job.ref(key).send.write(job.payload(() => Promise.reject(new Error(REQUESTED))));
        run.expect('an erase', await job.write(key, (_state, ctx) => ctx.erase()), undefined);
      } else
        run.expect(
          'the reply',
          await job.ref(key).ask.write([code, scope], { requestId: 'id' }),
          applied.indexOf(scope) + 1,
        );
    }
  }

  async #tellAcross(): Promise<void> {
    const [harness, outsider, key] = [this.#harness, this.#outsider, this.#newKey()];
    const { run, store, system } = harness;
    await using entities = await start(system, { entities: [outsider.definition], storage: 'memory' });
    const payload = outsider.payload((_state, ctx) => ctx.items.put('', 0));
    const reply = await this.#job.write(key, (_state, ctx) => tellReliably(ctx, outsider.ref(key), 'write', payload));
    await harness.sleep();
    const senders = (await entities.saved('Outsider', key, {}))?.record.extras?.marks?.map(([from]) =>
      from.includes('@'),
    );
    const isRejected = store.storeId === undefined;
    run.expect(
      'the reply, and whether the mark names a store',
      [reply, senders],
      isRejected ? ['TROUPE_OPTION_INVALID', undefined] : [undefined, [store.storeId !== undefined]],
    );
  }

  /** A service accepts messages, and decides which handlers may add data. */
  async #addWork(): Promise<void> {
    const [{ run }, job] = [this.#harness, this.#job];
    [this.#host.fullMembers, this.#addsWork] = [['member'], run.deal('adds work', [true, false])];
    await job.ref(this.#newKey()).send.write(job.payload(() => {}));
    run.expect(
      'the reply',
      await job.write(this.#newKey(), (state) => ++state.count),
      this.#addsWork ? 'TROUPE_SERVICE_MEMORY_FULL' : 1,
    );
    this.#host.fullMembers = [];
  }

  /** The `releasing` hook runs unless a handler has the state. The resources close after the work that it detaches. */
  async #detach(): Promise<void> {
    const [harness, job, key] = [this.#harness, this.#job, this.#newKey()];
    const { run } = harness;
    let isOpen = false;
    const resource = defineResource('client', {
      scope: 'actor',
      open: () => (isOpen = true),
      close: () => void (isOpen = false),
    });
    const tasks = run.several(3, () => ({ name: this.#newKey(), ...Promise.withResolvers<void>() }));
    const [contexts, abandons] = [new Map<string, BackgroundContext>(), new Map<string, () => void>()];
    const begin: Code<State> = (_state, ctx) => {
      ctx.resource(resource);
      for (const { name, promise } of tasks) ctx.background(name, (task) => contexts.set(name, task) && promise);
    };
    await job.write(key, begin);
    const isBusy = run.oneIn(4, 'running handler');
    if (isBusy) void job.write(key, () => new Promise(() => {}));
    this.#onReleasing = (state, ctx) => {
      for (const { name } of ctx.key === key ? tasks : []) {
        abandons.set(name, detachBackground(ctx, name));
        state.count += Number(!ctx.hasBackground(name));
      }
    };
    await harness.sleep().then(() => harness.restart());
    run.expect('the change of the hook', job.saved(key)?.count, isBusy ? undefined : tasks.length);
    for (const { name, resolve } of tasks) {
      run.expect('whether the resource is open', isOpen, !isBusy);
      const isAbandoned = run.oneIn(2, 'abandon');
      (isAbandoned ? abandons.get(name) : resolve)?.();
      await harness.sleep();
      const reason = attempt(() => throwIfAborted(contexts.get(name) as BackgroundContext));
      run.expect('the signal', reason, isBusy || isAbandoned ? 'TROUPE_ENTITY_MOVED' : undefined);
    }
    run.expect('whether the resource is open', isOpen, false);
  }

  /** A node that stops waits for its own work and for announced work, and then interrupts its own. */
  async #awaitLasting(): Promise<void> {
    const [harness, { lasting }] = [this.#harness, this.#host];
    const { run } = harness;
    const [duration, announced, timeout] = [
      run.pick('work', [40, 300]),
      run.pick('announced', [0, 100, 300]),
      run.pick('timeout', [200, 200, 0]),
    ];
    const [method, begin] = [run.deal('method', ['finish', 'end']), harness.now()];
    let isInterrupted = false;
    const work = { isAbandoned: false, interrupt: async () => void (isInterrupted = true) };
    const working = harness.sleep(duration).then(() => (work.isAbandoned = true));
    lasting.running.add(work);
    lasting.expect(announced);
    const result = await lasting[method](timeout);
    const needed = Math.max(duration, method === 'finish' ? announced : 0);
    harness.expectBetween('the excess wait', harness.now() - begin - Math.min(needed, timeout), 0, 20 + SLACK);
    run.expect(
      method,
      [result, isInterrupted, lasting.isFinishing],
      method === 'finish' ? [needed < timeout, false, true] : [undefined, needed > timeout, false],
    );
    await working;
    lasting.running.delete(work);
    lasting.isFinishing = false;
  }

  /** A ref belongs to its code while that runs or is revoked. Afterwards, the async context decides. */
  async #revoke(): Promise<void> {
    const [harness, job] = [this.#harness, this.#job];
    const { run, system } = harness;
    const [owner, other] = [
      new Revocable(system.kernel, 'Code', 'owner'),
      new Revocable(system.kernel, 'Code', 'other'),
    ];
    const status = run.deal('status', ['running', 'returned', 'resolved', 'revoked']);
    owner.run(() => (status === 'returned' ? 0 : new Promise((resolve) => status === 'resolved' && resolve(0))), null);
    for (const code of status === 'revoked' ? [owner, other] : [other]) code.revoke(undefined);
    await harness.sleep(1);
    run.expect('the signal', owner.signal.aborted, status === 'revoked');
    const [ref, payload] = [owner.entity(job.definition, ''), job.payload(() => {})];
    const verb = run.pick('verb', ['ask', 'tell']);
    const call = other.run(() => harness.sleep(1).then(() => ref[verb].write(payload)), null);
    const blamed = await call.catch(({ data }) => data.handler);
    run.expect(
      `the revoked caller of ${verb}`,
      blamed,
      status === 'running' ? undefined : `Code "${status === 'revoked' ? 'owner' : 'other'}"`,
    );
  }
}
