/** Runs a program against one process, and reads its result. */
import pg from 'pg';
import { isTroupeError } from 'troupe';
import type { ProcessWorld } from 'troupe/sim';
import { type Application, Customer, DATABASE, Jobs, Ledger, Order, type Settings, WORKFLOWS } from './application.ts';
import { LEDGERS, type Message, type Operation, type Program } from './program.ts';

/** Everything that a program leaves behind, as JSON by name. */
export type Result = Map<string, string>;

type World = ProcessWorld<Record<string, Application>, unknown>;

const RETRY_TICKS = 300;
/** Longer than any absence of workers, together with the recovery from it. */
const PROGRESS_TICKS = 180_000;
/** The documented errors of a call that finds its process or its definition's hosts down. */
const ABSENT = /^TROUPE_(SIM_|(ENTITY|QUEUE|WORKFLOW)_NOT_STARTED)/;

export class Client {
  /** Until the first stop or kill, no call may fail. */
  toleratesFailures = false;
  readonly #world: World;
  readonly #process: string;
  readonly #settings: Settings;
  readonly #program: Program;
  readonly #calls = new Set<Promise<unknown>>();
  #pause: Promise<void> | undefined;

  constructor(world: World, process: string, settings: Settings, program: Program) {
    [this.#world, this.#process, this.#settings, this.#program] = [world, process, settings, program];
  }

  /** Declares schedules that fire once a year. */
  async schedule(): Promise<void> {
    for (const { of, after, task } of this.#program.schedules)
      await this.#call(`schedule a ${of}`, ({ app, process }) => {
        const at = new Date(process.now() + after);
        const cron = `${at.getUTCSeconds()} ${at.getUTCMinutes()} ${at.getUTCHours()} ${at.getUTCDate()} ${at.getUTCMonth() + 1} *`;
        return of === 'job'
          ? app.queues.schedule(Jobs, 'yearly', { cron, payload: task })
          : app.workflows.schedule(Order, 'yearly', { cron, input: { customer: '', stages: [task] } });
      });
  }

  async run(): Promise<void> {
    const scripts = Object.entries(this.#program.customers).map(async ([customer, operations]) => {
      for (const operation of operations) {
        if (operation.pause > 0) await this.#world.sleep(operation.pause);
        await this.#operate(customer, operation);
      }
    });
    await Promise.all(scripts);
  }

  /** Runs `outage` while no call is in flight. A client's own request ids are not promised to outlast it. */
  async pauseFor(outage: () => Promise<void>): Promise<void> {
    await (this.#pause = Promise.allSettled(this.#calls).then(outage));
    this.#pause = undefined;
  }

  read(): Promise<Result> {
    const { customers, runs } = this.#program;
    return this.#call('read the result', async ({ system, app }) => {
      const result: Result = new Map();
      const add = (name: string, value: unknown): void => void result.set(name, JSON.stringify(value));
      for (const name of Object.keys(customers))
        add(`customer ${name}`, await system.entity(Customer, name).ask.read());
      for (const name of LEDGERS)
        for (const [line, ids] of Object.entries(await system.entity(Ledger, name).ask.read()))
          add(`${line} in ledger ${name}`, ids);
      const reads = [...runs].map(async ([id, workflow]) => {
        const { status = 'missing' } = (await app.workflows.get(WORKFLOWS[workflow], id)) ?? {};
        add(`run ${id}`, status === 'completed' ? await app.workflows.result(WORKFLOWS[workflow], id) : status);
      });
      await Promise.all(reads);
      const { depth, dead } = await app.queues.stats(Jobs);
      add('the queue', { depth, dead });
      return result;
    });
  }

  async #operate(customer: string, operation: Operation): Promise<unknown> {
    const label = `${customer}: ${JSON.stringify(operation)}`;
    if (operation.route === 'entity') {
      const options = { requestId: `${operation.id}`, timeout: 15_000 };
      return this.#call(label, ({ system }) => system.entity(Customer, customer).ask.act(operation, options));
    }
    if (operation.route === 'delete') {
      await this.#call(label, ({ app }) => app.workflows.result(Order, operation.run, { timeout: 60_000 }));
      return this.#call(label, ({ app }) => app.workflows.delete(Order, operation.run));
    }
    const { route, messages } = operation;
    if (route === 'burst') return this.#call(route, (to) => Promise.all(messages.map((each) => this.#send(to, each))));
    if (route !== 'handle' && this.#settings.store === 'postgres')
      return this.#call(label, (to) => this.#transact(to, messages, route));
    // Without a database, a transaction is its messages or nothing.
    for (const each of route === 'rollback' ? [] : messages) await this.#call(label, (to) => this.#send(to, each));
    return undefined;
  }

  async #transact(to: Application, messages: readonly Message[], end: 'commit' | 'rollback'): Promise<void> {
    const transaction = new pg.Client(DATABASE);
    await transaction.connect();
    try {
      await transaction.query('begin');
      for (const each of messages) await this.#send(to, each, { transaction });
      await transaction.query(end);
    } finally {
      await transaction.end();
    }
  }

  #send({ app }: Application, message: Message, options: { transaction?: pg.Client } = {}): Promise<unknown> {
    if (message.kind === 'begin')
      return app.workflows.begin(WORKFLOWS[message.workflow], message.input, { ...options, id: message.run });
    if (message.kind === 'event')
      return app.workflows.send(Order, message.run, 'event', message.id, { requestId: `${message.id}` });
    const { task } = message;
    // An enqueue on PostgreSQL needs no host, so it is never repeated and can do without an id.
    const id = this.#settings.store === 'postgres' && task.id % 2 === 0 ? {} : { deduplicationId: `${task.id}` };
    return app.queues.enqueue(Jobs, task, { ...options, ...id, orderingKey: task.line });
  }

  async #call<T>(label: string, request: (to: Application) => Promise<T>): Promise<T> {
    while (this.#pause !== undefined) await this.#pause;
    const call = this.#repeat(label, request);
    this.#calls.add(call);
    return await call.finally(() => this.#calls.delete(call));
  }

  async #repeat<T>(label: string, request: (to: Application) => Promise<T>): Promise<T> {
    const world = this.#world;
    for (const end = world.now + PROGRESS_TICKS; ; await world.sleep(RETRY_TICKS)) {
      try {
        const value = await world.call(this.#process, request, { label });
        world.completed();
        return value;
      } catch (error) {
        if (!isTroupeError(error)) throw error;
        // Shrinking leaves out calls.
        const isTolerated = this.toleratesFailures || error.code === 'TROUPE_SIM_NOT_DELIVERED';
        const isTransient = ABSENT.test(error.code) || (error.kind !== 'invalid' && !/NOT_FOUND/.test(error.code));
        if (!isTolerated || !isTransient || world.now > end)
          throw new Error(`${error.code} in '${this.#process}': ${error.message} The call was ${label}`);
      }
    }
  }
}
