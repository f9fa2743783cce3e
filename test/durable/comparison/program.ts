/** Generates a small application as data. Its customers share no ordering key, so its result does not depend on timing. */

export type Choose = (label: string, count: number) => number;

export const pick = <T>(choose: Choose, label: string, values: readonly T[]): T =>
  values[choose(label, values.length)] as T;

/** A job or a step. It appends its `id` to a line of a ledger, and then takes `ticks` to have its outside effect. */
export interface Task {
  readonly id: number;
  readonly ledger: string;
  readonly line: string;
  readonly ticks: number;
  readonly call: 'none' | 'ask' | 'ask with key' | 'tell';
}

/** One operation of a workflow. */
export type Stage = Task | 'event' | 'sleep';

export interface RunInput {
  readonly customer: string;
  readonly stages: readonly Stage[];
}

export type Message =
  | { readonly kind: 'tell' | 'job'; readonly task: Task }
  | { readonly kind: 'begin'; readonly workflow: 'Order' | 'Sync'; readonly run: string; readonly input: RunInput }
  | { readonly kind: 'event'; readonly run: string; readonly id: number };

/** A customer awaits each operation before the next. */
export type Operation = { readonly id: number; readonly pause: number } & (
  | { readonly route: 'entity'; readonly messages: readonly Message[]; readonly ticks: number }
  | { readonly route: 'handle' | 'burst' | 'commit' | 'rollback'; readonly messages: readonly Message[] }
  | { readonly route: 'delete'; readonly run: string }
);

export interface Program {
  readonly customers: Readonly<Record<string, readonly Operation[]>>;
  /** The workflow of each run that exists at the end. */
  readonly runs: ReadonlyMap<string, 'Order' | 'Sync'>;
  /** Each fires once, `after` ticks from the start. */
  readonly schedules: readonly { readonly of: 'job' | 'run'; readonly after: number; readonly task: Task }[];
}

export const LEDGERS = ['north', 'south'];
const CUSTOMERS = ['ann', 'bob', 'eve'];
const OPERATIONS_MAX = 8;
/** More requests than an entity remembers regardless of their age. */
const BURST = 140;
const ROUTES = ['entity', 'entity', 'entity', 'handle', 'handle', 'commit', 'commit', 'rollback', 'delete'] as const;
const KINDS = {
  entity: ['job', 'tell', 'order', 'sync', 'event', 'event'],
  handle: ['job', 'order', 'sync', 'event'],
  commit: ['job', 'order', 'sync'],
  rollback: ['job'],
} as const;

class Generator {
  readonly runs = new Map<string, 'Order' | 'Sync'>();
  readonly #choose: Choose;
  readonly #hasThreads: boolean;
  readonly #kills: boolean;
  #nextId = 0;
  #customer = '';
  /** The customer's orders, each with the number of events that it still needs. */
  #orders = new Map<string, number>();

  constructor(choose: Choose, hasThreads: boolean, kills: boolean) {
    this.#kills = kills;
    this.#hasThreads = hasThreads;
    this.#choose = choose;
  }

  script(customer: string): Operation[] {
    [this.#customer, this.#orders] = [customer, new Map()];
    const operations = this.#some('operations', OPERATIONS_MAX, () => this.#operations()).flat();
    for (let event = this.#event(); event !== undefined; event = this.#event())
      operations.push({ ...this.#head(), route: 'entity', messages: [event], ticks: 0 });
    return operations;
  }

  /** Many slow steps that call one entity. */
  burst(): Operation {
    const messages = Array.from({ length: BURST }, (_, index) => {
      const run = `burst-${index}`;
      return this.#begin('Order', run, [{ id: this.#nextId++, ledger: 'north', line: run, ticks: 3_000, call: 'ask' }]);
    });
    return { id: this.#nextId++, pause: 0, route: 'burst', messages };
  }

  task(line: string, calls: readonly Task['call'][]): Task {
    const ledger = pick(this.#choose, 'ledger', LEDGERS);
    const ticks = pick(this.#choose, 'length of the task', [0, 0, 50, 1_000, 3_000]);
    return { id: this.#nextId++, ledger, line, ticks, call: pick(this.#choose, 'call', calls) };
  }

  #operations(): Operation[] {
    const route = pick(this.#choose, 'route', ROUTES);
    if (route === 'delete') {
      const [run] = this.#orders.entries().find(([, events]) => events === 0) ?? [];
      if (run === undefined) return [];
      return [
        { ...this.#head(), route, run },
        { ...this.#head(), route: 'handle', messages: [this.#order(run)] },
      ];
    }
    const messages = this.#some('messages', 3, () => this.#message(pick(this.#choose, 'kind', KINDS[route]), route));
    if (route !== 'entity') return [{ ...this.#head(), route, messages }];
    return [{ ...this.#head(), route, messages, ticks: pick(this.#choose, 'length of the handler', [0, 0, 0, 4_000]) }];
  }

  #message(kind: (typeof KINDS.entity)[number], route: keyof typeof KINDS): Message {
    const line = `${kind}s of ${this.#customer}`;
    const run = `${this.#customer}-${this.#nextId++}`;
    if (kind === 'job') return { kind, task: this.task(line, ['none', 'ask']) };
    if (kind === 'tell') return { kind, task: this.task(line, ['tell']) };
    // Runs wait in the order of their arrival, and an entity's messages to different threads can arrive in any order.
    // A run whose host is killed asks for its slot again only when it has been recovered.
    const mayOvertake = (route === 'entity' && this.#hasThreads) || this.#kills;
    if (kind === 'sync')
      return this.#begin('Sync', run, [this.task(mayOvertake ? `sync ${run}` : line, ['none', 'ask'])]);
    return (kind === 'event' && this.#event()) || this.#order(run);
  }

  #order(run: string): Message {
    const line = `order ${run}, input ${this.#nextId++}`;
    // A later run with the same id has the same `key` in its steps.
    const ask = this.runs.has(run) ? 'ask' : 'ask with key';
    const stages = this.#some('stages', 3, (): Stage => {
      const stage = pick(this.#choose, 'stage', ['step', 'step', 'step', 'event', 'event', 'sleep'] as const);
      return stage === 'step' ? this.task(line, ['ask', ask, 'tell', 'none']) : stage;
    });
    this.#orders.set(run, stages.filter((stage) => stage === 'event').length);
    return this.#begin('Order', run, stages);
  }

  #begin(workflow: 'Order' | 'Sync', run: string, stages: readonly Stage[]): Message {
    this.runs.set(run, workflow);
    return { kind: 'begin', workflow, run, input: { customer: this.#customer, stages } };
  }

  #event(): Message | undefined {
    const [run, events = 0] = this.#orders.entries().find(([, events]) => events > 0) ?? [];
    if (run === undefined) return undefined;
    this.#orders.set(run, events - 1);
    return { kind: 'event', run, id: this.#nextId++ };
  }

  #head(): Pick<Operation, 'id' | 'pause'> {
    return { id: this.#nextId++, pause: pick(this.#choose, 'pause', [0, 0, 30, 1_200]) };
  }

  #some<T>(label: string, max: number, create: () => T): T[] {
    return Array.from({ length: 1 + this.#choose(label, max) }, create);
  }
}

export function generateProgram(choose: Choose, hasThreads: boolean, kills: boolean): Program {
  const generator = new Generator(choose, hasThreads, kills);
  const customers = Object.fromEntries(CUSTOMERS.map((name) => [name, generator.script(name)]));
  if (choose('burst', 12) === 1) customers['crowd'] = [generator.burst()];
  const schedules = (['job', 'run'] as const)
    .filter(() => choose('schedule', 2) === 1)
    .map((of) => ({
      of,
      after: 3_000 + choose('due', 6_000),
      task: generator.task(`scheduled ${of}`, ['none', 'ask']),
    }));
  return { customers, runs: generator.runs, schedules };
}
