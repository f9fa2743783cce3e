/** Runs the models of entities, queues and workflows on one store, which is restarted, inspected and moved. */
import { inspect, preflight, type StartOptions, start } from '@troupe/durable';
import type { StoreSource } from '@troupe/entity';
import { memoryStore } from '@troupe/entity/extension';
import type { SimulatedProcess } from '@troupe/sim';
import { createSystem } from '@troupe/threads';
import type { Model, Run } from '../run.ts';
import { type Durable, nextMiddle, type Part, REQUESTED, ROUND } from './part.ts';

export interface Database {
  readonly connection: object;
  readonly transact: Durable['transact'];
}

type StoreKind = 'custom' | 'directory' | 'raft' | 'postgres';

/** No operation begins later in its round. */
const LAST_OPERATION = 25_000;
const SETTLE_TICKS = 1_200;
/** The time in which interrupted work continues after a start. */
const RECOVERY_TICKS = 12_000;
/** The time in which the work of due timers ends, with its retries. */
const TIMER_TICKS = 6_000;

export class DurableModel implements Model<Durable> {
  readonly steps: number;
  readonly processes: readonly string[] = ['a'];

  readonly #run: Run;
  readonly #parts: readonly Part[];
  readonly #database: Database | undefined;
  readonly #custom = { ...memoryStore(), storeId: 'custom' };
  #kind: StoreKind;
  #name = 'store_0';
  #restore: StoreSource | string | undefined;
  /** Whether the store was stopped with no work in progress. */
  #isSettled = false;
  /** The wall clock at tick 0. */
  #origin = 0;

  constructor(run: Run, parts: readonly Part[], database?: Database) {
    this.steps = database ? 40 : 60;
    this.#run = run;
    this.#parts = parts;
    this.#database = database;
    this.#kind = database ? 'postgres' : run.pick('store', ['custom', 'directory', 'directory']);
  }

  expectsLog(text: string): boolean {
    return text.includes(REQUESTED) || this.#parts.some(({ expectedLogs }) => expectedLogs.test(text));
  }

  async start({ now, sleep }: SimulatedProcess<Run>): Promise<Durable> {
    const run = this.#run;
    this.#origin = now() - run.world.now;
    const system = await createSystem({ nodes: run.pick('workers', ['inline', 'inline', 1, 2]) });
    const all = this.#parts.map((part) => part.definitions);
    const definitions = { ...Object.assign({}, ...all), entities: all.flatMap(({ entities = [] }) => entities) };
    const source = this.#source;
    if (this.#isSettled && source !== undefined) {
      run.note('inspect');
      const { findings } = await preflight(system, { source, ...definitions });
      run.expect(
        'the errors of the preflight check',
        findings.filter(({ level }) => level === 'error'),
        [],
      );
      await using data = await inspect(source);
      for (const part of this.#parts) await part.verifySaved(data);
    }
    const activeMax = run.pick('active entities', [1_000, 1_000, 2]);
    const options = { ...definitions, ...this.#placement, activeMax };
    // A service that has closed leaves nothing behind in its system.
    if (run.oneIn(4, 'closed first')) await (await start(system, options)).close();
    const app = await start(system, options);
    const transact = this.#kind === 'postgres' ? this.#database?.transact : undefined;
    return { system, app, now, transact, settle: () => sleep(SETTLE_TICKS) };
  }

  async step(): Promise<void> {
    const run = this.#run;
    if (this.#now % ROUND > LAST_OPERATION) await this.#nextRound();
    const part = run.deal('part', this.#parts);
    const weighted = Object.entries(part.operations).flatMap(([label, [weight, operation]]) =>
      Array.from({ length: weight }, () => [label, operation] as const),
    );
    await run.call(...run.deal(`operation of part ${this.#parts.indexOf(part)}`, weighted));
    if (run.oneIn(16, 'restart')) await this.#restart();
    else await run.world.sleep(SETTLE_TICKS);
    // A comparison activates entities, which would hide work that the service has forgotten.
    if (run.oneIn(8, 'verify')) await run.call<Durable>('verify', (durable) => part.verify(durable));
  }

  async finish(): Promise<void> {
    const run = this.#run;
    await this.#nextRound();
    for (const part of this.#parts) {
      await run.call<Durable>('clear', async (durable) => {
        await part.verify(durable);
        const ranges = await part.clear(durable);
        await durable.settle();
        await part.verify(durable);
        run.expect(
          'the unhealthy parts',
          (await durable.system.health()).parts.filter(({ state }) => state !== 'ok'),
          [],
        );
        for (const range of this.#kind === 'custom' ? ranges : []) {
          const left = await this.#custom.listItems?.({ ...range, end: '\uffff\uffff', limit: 9, bytes: 2 ** 20 });
          run.expect(
            `the items that ${range.type} leaves behind`,
            left?.map(([key]) => key),
            [],
          );
        }
      });
    }
  }

  get #now(): number {
    return this.#origin + this.#run.world.now;
  }

  get #source(): StoreSource | undefined {
    if (this.#kind === 'postgres') return { postgres: { ...this.#database?.connection, table: this.#name } };
    return this.#kind === 'directory' ? { directory: this.#name } : undefined;
  }

  get #placement(): Pick<StartOptions, 'storage' | 'nodes'> {
    if (this.#kind === 'custom') return { storage: this.#custom };
    const storage = {
      ...(this.#source ?? { directory: this.#name }),
      ...(this.#restore && { restore: this.#restore }),
    };
    return { storage, ...(this.#kind === 'raft' && { nodes: ['main'] }) };
  }

  /** Restarts immediately after an operation, sometimes on a copy of the data in another store. */
  async #restart(): Promise<void> {
    const run = this.#run;
    const moves = this.#isTemporary || (this.#kind !== 'custom' && run.oneIn(2, 'move'));
    const copy = (run.oneIn(2, 'backup') ? undefined : this.#source) ?? `${this.#name}.backup`;
    if (moves && typeof copy === 'string') await run.call<Durable>('backup', ({ app }) => app.backup(copy));
    await run.halt();
    if (moves) {
      run.note('move');
      this.#kind = this.#nextKind(typeof copy === 'string');
      this.#name = `store_${run.nextId()}`;
      this.#restore = copy;
    }
    await this.#resume(false);
    await run.world.sleep(RECOVERY_TICKS);
  }

  #nextKind(isFromBackup: boolean): StoreKind {
    if (this.#database === undefined) return this.#kind !== 'raft' && this.#run.oneIn(5, 'Raft') ? 'raft' : 'directory';
    // The simulated server runs one transaction at a time, so it cannot be both the source and the target.
    return this.#kind === 'postgres' && !isFromBackup ? 'directory' : 'postgres';
  }

  /** Whether the data should soon leave this store. An idle Raft group is expensive to simulate. */
  get #isTemporary(): boolean {
    return this.#database === undefined ? this.#kind === 'raft' : this.#kind !== 'postgres';
  }

  async #resume(isSettled: boolean): Promise<void> {
    this.#isSettled = isSettled;
    for (const part of this.#parts) part.onRestart?.();
    await this.#run.resume();
  }

  /** In an outage, the timers become due while the process is down. */
  async #nextRound(): Promise<void> {
    const run = this.#run;
    if (this.#isTemporary) await this.#restart();
    const middle = nextMiddle(this.#now - (this.#now % ROUND));
    // The processes of PostgreSQL poll, which is expensive to simulate.
    const skipsIdleTime = this.#kind === 'postgres';
    if (skipsIdleTime || run.oneIn(2, 'outage')) {
      await run.halt();
      run.note('outage');
      await run.world.sleep(Math.max(0, middle + SETTLE_TICKS - this.#now));
      await this.#resume(true);
    }
    run.note('next round');
    if (skipsIdleTime) await run.world.sleep(TIMER_TICKS).then(() => run.halt());
    await run.world.sleep(ROUND - (this.#now % ROUND));
    if (skipsIdleTime) await this.#resume(false).then(() => run.world.sleep(2 * SETTLE_TICKS));
    for (const part of this.#parts) part.onRound(middle);
  }
}
