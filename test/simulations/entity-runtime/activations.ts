/** Follows each entity through its hooks, resources and background work, and checks when and why it leaves memory. */
import { defineResource } from '@troupe/actors';
import type { BackgroundContext, EntityContext, PassivationReason } from '@troupe/entity';
import { abandonBackground } from '@troupe/entity/extension';
import { REQUESTED } from '../model/durable/part.ts';
import { codeOf } from '../model/run.ts';
import { HANDOFF_TIMEOUT, type Harness, SLACK, UNAVAILABLE, type Workload } from './harness.ts';
import { Programmable } from './programmable.ts';

interface State {
  count: number;
}

interface Task extends PromiseWithResolvers<void> {
  readonly owner: Entity;
  readonly name: string;
  status: 'running' | 'cancelled' | 'abandoned';
  ctx?: BackgroundContext;
}

interface Entity {
  readonly key: string;
  readonly type: Programmable<State>;
  readonly idle: number;
  phase: 'absent' | 'active' | 'leaving';
  count: number;
  /** The last call, and the end of the last work that kept it in memory. */
  usedAt: number;
  freedAt: number;
  hasResource: boolean;
  reason: PassivationReason;
}

const IDLES = [400, 1_200] as const;
const SWEEP = IDLES[0] / 4;
const TASKS = ['t', 'u'];

export class Activations implements Workload {
  readonly steps: number = 90;
  readonly expectedLogs: RegExp = /changed the state of an entity|has lost a commit/;
  readonly operations: Workload['operations'] = {
    call: [8, () => this.#call()],
    'call all': [1, () => this.#callAll()],
    'cancel work before it starts': [1, () => this.#cancelEarly()],
    'control background work': [8, () => this.#control()],
    'end background work': [3, () => this.#endTasks(2)],
    wait: [2, () => this.#harness.sleep(this.#harness.run.pick('wait', [200, 600, 1_500]))],
    'fail to activate': [3, () => this.#failToActivate()],
    'fail to save': [1, () => this.#failToSave()],
    'lose a commit': [1, () => this.#loseCommit()],
    'stop during an activation': [2, () => this.#stop()],
    'stop during a handler': [1, () => this.#stopHandler()],
  };
  readonly #harness: Harness;
  readonly #entities: Entity[];
  readonly #tasks = new Set<Task>();
  readonly #witness: Programmable<null>;
  /** Replace the start of the next activation. */
  #init: (() => void) | undefined;
  #hook: ((ctx: EntityContext<State>) => unknown) | undefined;
  readonly #shared = defineResource('shared', { scope: 'node', open: () => ++this.#sharedInstances, close: () => {} });
  #sharedInstances = 0;
  readonly #own = defineResource('own', {
    scope: 'actor',
    open: (key) => this.#useResource(this.#entityOf(key), true),
    close: (entity) => void this.#useResource(entity, false),
  });

  constructor(harness: Harness) {
    this.#harness = harness;

    const hooks = {
      activated: (state: State, ctx: EntityContext<State>) => this.#onActivated(state, ctx),
      passivated: (state: State, reason: PassivationReason, ctx: BackgroundContext) =>
        this.#onPassivated(state, reason, ctx),
    };
    const init = (): State => ({ count: this.#init?.() ?? 0 });
    this.#witness = new Programmable(harness, 'Witness', { init: () => null, idle: IDLES[0] });
    this.#entities = IDLES.flatMap((idle) => {
      const type = new Programmable(harness, `Idle${idle}`, { init, idle, hooks });
      return Array.from({ length: 7 }, (_, index): Entity => {
        return {
          key: `${idle}/${index}`,
          type,
          idle,
          phase: 'absent',
          count: 0,
          usedAt: 0,
          freedAt: 0,
          hasResource: false,
          reason: 'idle',
        };
      });
    });
  }

  async verify(): Promise<void> {
    const harness = this.#harness;
    await harness.sleep();
    for (const { ctx, status } of this.#tasks)
      harness.run.expect(`the signal of ${status} work`, ctx?.signal.aborted, status !== 'running');
    const active = this.#entities.filter(({ phase }) => phase === 'active');
    for (const { usedAt, idle, freedAt } of active.filter((each) => !this.#isBusy(each))) {
      const due = active.length > harness.activeMax ? usedAt : usedAt + idle;
      const overflowAt = active.length > harness.activeMax ? Math.max(...active.map((each) => each.freedAt)) : freedAt;
      harness.expectBetween(
        'the delay of a passivation',
        harness.now() - Math.max(due, overflowAt),
        -Infinity,
        SWEEP + SLACK,
      );
    }
  }

  /** An entity without hooks closes its resources too. */
  async finish(): Promise<void> {
    const harness = this.#harness;
    let isOpen = false;
    const resource = defineResource('plain', {
      scope: 'actor',
      open: () => (isOpen = true),
      close: () => void (isOpen = false),
    });
    this.#endTasks(1);
    await harness.sleep(2 * IDLES[1]);
    await this.#witness.write('', (_state, ctx) => ctx.resource(resource));
    await harness.sleep(2 * IDLES[0]);
    const left = this.#entities.filter(({ phase, hasResource }) => phase !== 'absent' || hasResource);
    harness.run.expect('the open entities and resources', [left.length, isOpen], [0, false]);
  }

  #entityOf(key: string): Entity {
    return this.#entities.find((each) => each.key === key) as Entity;
  }

  #isBusy(entity: Entity): boolean {
    return (
      entity.freedAt === Infinity ||
      this.#tasks.values().some(({ owner, status }) => owner === entity && status !== 'abandoned')
    );
  }

  #useResource(entity: Entity, isOpen: boolean): Entity {
    this.#harness.run.expect(
      'the life cycle of a resource',
      [entity.hasResource, entity.phase],
      [!isOpen, isOpen ? 'active' : 'absent'],
    );
    return Object.assign(entity, { hasResource: isOpen });
  }

  #onActivated({ count }: State, ctx: EntityContext<State>): unknown {
    const [entity, hook] = [this.#entityOf(ctx.key), this.#hook];
    this.#harness.run.expect(
      'an activation',
      [entity.phase, entity.hasResource, count],
      ['absent', false, entity.count],
    );
    this.#hook = undefined;
    if (hook !== undefined) return hook(ctx);
    Object.assign(entity, { phase: 'active', reason: 'idle' });
    return this.#harness.run.oneIn(3, 'slow hook') ? ctx.sleep(5) : undefined;
  }

  async #onPassivated({ count }: State, reason: PassivationReason, ctx: BackgroundContext): Promise<void> {
    const [harness, entity] = [this.#harness, this.#entityOf(ctx.key)];
    const { run, activeMax } = harness;
    run.expect(
      'a passivation',
      [entity.phase, count, reason === 'idle' || reason === entity.reason],
      ['active', entity.count, true],
    );
    if (reason === 'idle' && harness.now() - entity.usedAt < entity.idle && entity.freedAt !== Infinity) {
      const others = this.#entities.filter((each) => each.phase === 'active' || each.freedAt === Infinity);
      harness.expectBetween('the entities before an eviction', others.length, Math.ceil(0.9 * activeMax) + 1, Infinity);
      run.expect(
        'a less recently used entity',
        others.find((each) => each.usedAt < entity.usedAt && !this.#isBusy(each) && each.freedAt < harness.now())?.key,
        undefined,
      );
    }
    for (const task of this.#tasks) {
      if (task.owner !== entity || task.status === 'abandoned') continue;
      run.expect('whether background work was idle', reason === 'idle', false);
      task.status = 'abandoned';
    }
    entity.phase = 'leaving';
    run.expect('whether the hook can call', await this.#canCall(ctx), reason !== 'lost');
    const fate = run.pick('hook', ['return', 'return', 'slow', 'throw', 'hang']);
    if (fate === 'slow' || fate === 'hang') await harness.sleep(HANDOFF_TIMEOUT - SLACK);
    entity.phase = 'absent';
    if (fate === 'throw') throw new Error(REQUESTED);
    if (fate !== 'hang') return;
    await harness.sleep(2 * SLACK);
    run.expect('whether a late hook can call', await this.#canCall(ctx), false);
  }

  /** The signal keeps the call from activating an entity. */
  async #canCall(ctx: BackgroundContext): Promise<boolean> {
    const call = ctx.entity(this.#witness.definition, '').ask.read([-1, null], { signal: AbortSignal.abort() });
    return (await call.catch(codeOf)) !== 'TROUPE_REVOKED';
  }

  async #write(entity: Entity, code: (state: State, ctx: EntityContext<State>) => unknown): Promise<unknown> {
    [entity.usedAt, entity.freedAt] = [this.#harness.now(), Infinity];
    const reply = await entity.type.write(entity.key, code);
    entity.freedAt = this.#harness.now();
    return reply;
  }

  #pick(): Entity {
    return this.#harness.run.pick('entity', this.#entities);
  }

  async #call(entity = this.#pick(), slowOdds = 8): Promise<void> {
    const harness = this.#harness;
    const { run, activeMax } = harness;
    const slow = run.oneIn(slowOdds, 'slow call') ? run.deal('slow part', ['handler', 'load', 'save']) : undefined;
    if (slow === 'load' || slow === 'save') void harness.sleep(entity.idle + 2 * SWEEP).then(harness.store.hold(slow));
    const reply = await this.#write(entity, async (state, ctx) => {
      if (run.oneIn(2, 'resources'))
        run.expect('the resources', [ctx.resource(this.#own, ctx.key).key, ctx.resource(this.#shared)], [ctx.key, 1]);
      if (slow === 'handler') await ctx.sleep(entity.idle + 2 * SWEEP);
      return (entity.count = ++state.count);
    });
    run.expect('the reply', reply, entity.count);
    if (slow === 'load') await harness.sleep(entity.usedAt + entity.idle + 2 * SWEEP - harness.now());
    const recentlyBusy = this.#entities.filter(
      (each) => this.#isBusy(each) || each.freedAt > Math.max(each.usedAt + 1, harness.now() - SWEEP),
    );
    harness.expectBetween(
      'the entities in memory',
      await harness.countActive(),
      0,
      1.1 * activeMax + recentlyBusy.length,
    );
  }

  async #callAll(): Promise<void> {
    for (const entity of this.#entities) await this.#call(entity, 100).then(() => this.#harness.sleep(1));
  }

  async #cancelEarly(): Promise<void> {
    const entity = this.#pick();
    void this.#harness.sleep(2 * HANDOFF_TIMEOUT).then(this.#harness.store.hold('save'));
    const starting = entity.type.write(entity.key, (state, ctx) => {
      entity.count = ++state.count;
      this.#start(entity, 'brief', state, ctx);
    });
    const replies = await Promise.all([starting, this.#write(entity, (_state, ctx) => ctx.cancelBackground('brief'))]);
    this.#harness.run.expect('the replies', replies, [undefined, true]);
  }

  /** Work starts and is cancelled only if its handler succeeds. */
  async #control(): Promise<void> {
    const { run } = this.#harness;
    const owner = run.pick('entity', this.#entities.slice(0, 2));
    const ending = run.deal('ending', ['return', 'return', 'return', 'return', 'throw', 'erase']);
    const running = [...this.#tasks].filter((task) => task.owner === owner && task.status === 'running');
    const draft = new Map(running.map((task) => [task.name, task]));
    const reply = await this.#write(owner, (state, ctx) => {
      if (run.oneIn(6, 'abandon')) {
        abandonBackground(ctx, 't', undefined);
        Object.assign(draft.get('t') ?? {}, { status: 'abandoned' });
        draft.delete('t');
      }
      for (const name of run.several(3, () => run.pick('task', TASKS))) {
        if (run.oneIn(3, 'cancel')) run.expect('a cancellation', ctx.cancelBackground(name), draft.delete(name));
        else draft.set(name, this.#start(owner, name, state, ctx));
        run.expect(
          'the work',
          TASKS.map((each) => ctx.hasBackground(each)),
          TASKS.map((each) => draft.has(each)),
        );
      }
      if (ending === 'throw') throw new Error(REQUESTED);
      if (ending === 'erase') {
        ctx.erase();
        draft.clear();
        owner.count = 0;
      }
      for (const task of running)
        if (task.status === 'running' && draft.get(task.name) !== task) task.status = 'cancelled';
      for (const task of draft.values()) this.#tasks.add(task);
    });
    run.expect('the reply', reply, ending === 'throw' ? REQUESTED : undefined);
    run.expect('the state', await this.#write(owner, ({ count }) => count), owner.count);
  }

  #start(owner: Entity, name: string, state: State, starter: EntityContext<State>): Task {
    const { run } = this.#harness;
    const task: Task = { ...Promise.withResolvers<void>(), owner, name, status: 'running' };
    starter.background(name, async (ctx) => {
      run.expect('whether the work should start', this.#tasks.has(task), true);
      task.ctx = ctx;
      run.expect('whether the work can change the state', Reflect.set(state, 'count', 100), false);
      let hasWoken = false;
      ctx
        .sleep(30_000)
        .catch(() => ctx.sleep(30_000))
        .catch(() => (hasWoken = true));
      await task.promise;
      run.expect(
        `the ${task.status} work`,
        [hasWoken, await this.#canCall(ctx)],
        [task.status !== 'running', task.status !== 'abandoned'],
      );
      if (run.oneIn(2, 'work throws')) throw new Error(REQUESTED);
    });
    return task;
  }

  #endTasks(odds: number): void {
    for (const task of this.#tasks) {
      if (!this.#harness.run.oneIn(odds, 'work ends')) continue;
      this.#tasks.delete(task);
      task.owner.freedAt = this.#harness.now();
      task.resolve();
    }
  }

  async #failToActivate(): Promise<void> {
    const { run, store } = this.#harness;
    const entity = this.#entities.find(({ phase }) => phase === 'absent');
    if (entity === undefined) return;
    const cause = run.deal('cause', ['load', 'init', 'hook', 'late hook']);
    const fail = (): never => {
      throw new Error(REQUESTED);
    };
    if (cause === 'load') store.failOnce('load');
    else if (cause === 'init' && entity.count === 0) this.#init = fail;
    else this.#hook = cause === 'hook' ? fail : (ctx) => ctx.sleep(5).then(fail);
    run.expect('the reply', await this.#write(entity, () => {}), cause === 'load' ? UNAVAILABLE : REQUESTED);
    this.#init = undefined;
    await this.#call(entity);
  }

  #expectAll(reason: PassivationReason): void {
    for (const entity of this.#entities) entity.reason = reason;
  }

  async #failToSave(): Promise<void> {
    const { run, store } = this.#harness;
    const entity = this.#pick();
    const reply = await this.#write(entity, (state, ctx) => {
      this.#expectAll('lost');
      store.failOnce('save');
      state.count++;
      this.#start(entity, 'unsaved', state, ctx);
    });
    run.expect('the reply and whether the entity stays', [reply, entity.phase === 'active'], [UNAVAILABLE, false]);
    await this.#call(entity);
  }

  /** The next save detects the loss, and so does a handler that fails after using its items. */
  async #loseCommit(): Promise<void> {
    const { run, store } = this.#harness;
    const entity = this.#pick();
    const { name } = entity.type.definition;
    const increment = (state: State): number => (entity.count = ++state.count);
    await this.#write(entity, increment);
    const earlier = store.rows.get(`${name}/${entity.key}`)?.bytes;
    await this.#write(entity, (_state, ctx) => ctx.items.put('item', 0));
    await this.#write(entity, (_state, ctx) => ctx.items.delete('item'));
    const reply = await this.#write(entity, async (state, ctx) => {
      await store.overwrite(name, entity.key, earlier);
      this.#expectAll('lost');
      if (run.deal('detection', [true, false])) return state.count++;
      await ctx.items.get('item');
      throw new Error(REQUESTED);
    });
    run.expect('the reply after a lost commit', reply, UNAVAILABLE);
    await this.#call(entity);
  }

  /** A handler that returns when its signal aborts is saved, but starts no work. The calls behind it do not run. */
  async #stopHandler(): Promise<void> {
    const [harness, entity] = [this.#harness, this.#pick()];
    const reply = this.#write(entity, async (state, ctx) => {
      await new Promise((resolve) => ctx.signal.addEventListener('abort', resolve));
      this.#start(entity, 'late', state, ctx);
      entity.count = ++state.count;
    });
    const queued = entity.type.write(entity.key, (state) => state.count++);
    await harness.sleep(2 * HANDOFF_TIMEOUT);
    this.#expectAll('stopped');
    await harness.entities.close();
    harness.run.expect('the replies', [await reply, await queued], [undefined, 'TROUPE_STOPPED']);
    await harness.open();
  }

  /** An entity that has not become active runs no handler, and no `passivated` hook. */
  async #stop(): Promise<void> {
    const harness = this.#harness;
    const { run } = harness;
    const entity = this.#entities.find(({ phase }) => phase === 'absent');
    const ending = run.deal('ending of the hook', ['resolve', 'reject', undefined]);
    const hook = Promise.withResolvers();
    this.#hook = ({ signal }) => {
      if (ending) signal.addEventListener('abort', () => hook[ending](new Error(REQUESTED)));
      return hook.promise;
    };
    const reply = entity && this.#write(entity, () => 'handled');
    await harness.sleep(2 * SLACK);
    this.#hook = undefined;
    this.#expectAll('stopped');
    await harness.entities.close();
    const left = this.#entities.filter(({ phase, hasResource }) => phase !== 'absent' || hasResource);
    run.expect('the open entities and the reply', [left.length, await reply], [0, entity && 'TROUPE_STOPPED']);
    harness.activeMax = run.deal('active entities', [1_000, 3, 10]);
    await harness.open();
  }
}
