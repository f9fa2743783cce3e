/** Compares entities with their reference: calls, request ids, collections, reminders, messages, events and views. */
import type { SavedData } from '@troupe/durable';
import { eventCursor, followEvents, followView } from '@troupe/entity';
import { codeOf, collect, type Run, sortedEntries } from '../run.ts';
import { ReferenceEntities } from './entity-reference.ts';
import { EVENTS_KEPT, KEYS, newQuery, newScript, type Script, Scripted } from './entity-scripts.ts';
import type { Durable, ItemRange, Part } from './part.ts';

/** A call with a request id that has been applied. */
interface Applied {
  readonly key: string;
  readonly script: Script;
  readonly requestId: string;
  /** Undefined for a durable send. */
  readonly reply: unknown[] | undefined;
  readonly erasures: number;
  readonly at: number;
}

/** A little less than the ten minutes for which an entity remembers a request id. */
const REMEMBERED_TICKS = 590_000;
const EVERYTHING: Script = [{ kind: 'describe' }, { kind: 'range', range: {} }];

export class EntityPart implements Part {
  readonly definitions: Part['definitions'] = { entities: [Scripted] };
  readonly expectedLogs: RegExp = /has set-aside messages|read-only handler changed|^deadlock/;
  readonly operations: Part['operations'] = {
    ask: [6, (durable) => this.#ask(durable)],
    send: [2, (durable) => this.#send(durable)],
    repeat: [2, (durable) => this.#repeat(durable)],
    read: [1, (durable) => this.#read(durable)],
    relay: [1, (durable) => this.#relay(durable)],
    'resolve a set-aside message': [2, (durable) => this.#resolve(durable)],
    follow: [1, (durable) => this.#follow(durable)],
    'resume a log': [2, (durable) => this.#resumeLog(durable)],
  };
  readonly #run: Run;
  readonly #reference = new ReferenceEntities();
  readonly #applied: Applied[] = [];
  readonly #cursors: { readonly key: string; readonly event: string; readonly cursor: string }[] = [];

  constructor(run: Run) {
    this.#run = run;
  }

  onRound(middle: number): void {
    this.#reference.fireReminders(middle);
  }

  onRestart(): void {
    for (const key of KEYS) this.#reference.of(key).tasks.clear();
  }

  async verify({ system, app, now }: Durable): Promise<void> {
    const [run, reference] = [this.#run, this.#reference];
    const prefix = run.pick('prefix', ['', 'a', 'a/']);
    const listed = await collect(app.entities.keys(Scripted, { prefix }));
    const saved = KEYS.filter((key) => key.startsWith(prefix) && (this.#hasData(key) || listed.includes(key)));
    run.expect('the keys', listed, saved);
    const setAside = await collect(app.entities.setAside(Scripted));
    run.expect(
      'the set-aside messages',
      setAside.map(({ key, payload, from, error }) => ({ key, payload, from: from?.key, code: codeOf(error) })),
      KEYS.flatMap((key) => reference.of(key).setAside.map((message) => ({ key, ...message }))),
    );
    for (const key of KEYS) {
      const actual = await system.entity(Scripted, key).ask.read(EVERYTHING);
      run.expect(`the entity ${key}`, actual, reference.ask(key, EVERYTHING, now()));
    }
  }

  async verifySaved(data: SavedData): Promise<void> {
    const missing = new Set(KEYS.filter((key) => this.#hasData(key)));
    for await (const saved of data.entities({ definition: Scripted.name })) {
      const { state, items, events, reminders } = this.#reference.of(saved.key);
      const times = new Map(saved.reminders.map(({ name, dueAt }) => [name, dueAt]));
      this.#run.expect(
        `the saved entity ${saved.key}`,
        [saved.state, await collect(saved.items()), await collect(saved.events()), times],
        [
          state,
          sortedEntries(items),
          events.slice(-EVENTS_KEPT),
          new Map([...reminders].map(([name, { dueAt }]) => [name, dueAt])),
        ],
      );
      missing.delete(saved.key);
    }
    this.#run.expect('the entities that are not saved', [...missing], []);
  }

  async clear(durable: Durable): Promise<ItemRange[]> {
    for (const key of KEYS) await this.#perform(durable, key, [{ kind: 'forceErase' }]);
    this.#run.expect('the keys after erasing', await collect(durable.app.entities.keys(Scripted)), []);
    return KEYS.map((key) => ({ type: Scripted.name, key, start: '' }));
  }

  #hasData(key: string): boolean {
    const { state, items, events, reminders } = this.#reference.of(key);
    return state.sets + items.size + events.length + reminders.size > 0;
  }

  /** Returns an entity, and those that it can tell without racing its own calls. */
  #pick(): [key: string, receivers: string[]] {
    const key = this.#run.pick('entity', KEYS);
    return [key, KEYS.filter((other) => other !== key)];
  }

  async #perform({ system, now }: Durable, key: string, script: Script, requestId?: string): Promise<void> {
    const { erasures } = this.#reference.of(key);
    const reply = this.#reference.ask(key, script, now());
    if (requestId && typeof reply !== 'string')
      this.#applied.push({ key, script, requestId, reply, erasures, at: now() });
    const actual = await system
      .entity(Scripted, key)
      .ask.perform(script, requestId ? { requestId } : {})
      .catch(codeOf);
    this.#run.expect(`the reply of ${key} to ${script.map(({ kind }) => kind)}`, actual, reply);
  }

  #ask(durable: Durable): Promise<unknown> {
    const [run, [key, receivers]] = [this.#run, this.#pick()];
    const newId = (): string | undefined => (run.oneIn(2, 'request id') ? `${run.nextId()}` : undefined);
    return Promise.all(run.several(6, () => this.#perform(durable, key, newScript(run, receivers), newId())));
  }

  #send({ system, now }: Durable): Promise<unknown> {
    const [run, [key, receivers]] = [this.#run, this.#pick()];
    const send = (): Promise<void> => {
      const [script, requestId] = [newScript(run, receivers, true), `${run.nextId()}`];
      this.#applied.push({ key, script, requestId, reply: undefined, erasures: 0, at: now() });
      this.#reference.deliver(key, script, now());
      return system.entity(Scripted, key).send.perform(script, { requestId });
    };
    return Promise.all(run.several(4, send));
  }

  async #repeat({ system, now }: Durable): Promise<void> {
    const run = this.#run;
    const recent = this.#applied.filter(({ at }) => now() - at < REMEMBERED_TICKS);
    if (recent.length === 0) return;
    for (const { key, script, requestId, reply, erasures } of run.several(6, () => run.pick('request', recent))) {
      const actual = await system
        .entity(Scripted, key)
        [reply ? 'ask' : 'send'].perform(script, { requestId })
        .catch(codeOf);
      const isDiscarded = reply !== undefined && erasures < this.#reference.of(key).erasures;
      run.expect(`the repeated request ${requestId}`, actual, isDiscarded ? 'TROUPE_ENTITY_REPLY_DISCARDED' : reply);
    }
  }

  async #read({ system, now }: Durable): Promise<void> {
    const [run, [key]] = [this.#run, this.#pick()];
    const [ref, script] = [system.entity(Scripted, key), run.several(6, () => newQuery(run))];
    const kind = run.pick('forbidden change', ['set', 'put', 'append', 'cancelReminder', 'erase']);
    const rejection = await ref.ask.read([{ kind, key, value: key }]).catch(codeOf);
    run.expect(`a read-only ${kind}`, rejection, 'TROUPE_ENTITY_READ_ONLY');
    run.expect('a read', await ref.ask.read(script), this.#reference.ask(key, script, now()));
    run.expect('a stream', await collect(ref.stream.savedItems()), sortedEntries(this.#reference.of(key).items));
  }

  async #relay({ system }: Durable): Promise<void> {
    const run = this.#run;
    const chain = run.several(4, () => run.pick('entity', KEYS));
    const reply = await system.entity(Scripted, chain[0] as string).ask.relay(chain.slice(1));
    const expected =
      new Set(chain).size < chain.length ? 'cycle' : this.#reference.of(chain.at(-1) as string).state.value;
    run.expect(`the asks along ${chain}`, reply.replace(/TROUPE_ASK_(CYCLE|DEADLOCK)/, 'cycle'), expected);
  }

  async #resolve({ app: { entities }, now }: Durable): Promise<void> {
    const [run, reference, [key]] = [this.#run, this.#reference, this.#pick()];
    const messages = await collect(entities.setAside(Scripted, { key }));
    run.expect('the number of set-aside messages', messages.length, reference.of(key).setAside.length);
    if (messages.length === 0) return;
    const [index, { id, payload }] = run.pick('message', [...messages.entries()]);
    const method = run.pick('resolution', ['retry', 'retry', 'discard']);
    const removed = reference.of(key).setAside.splice(index, 1);
    const reply = method === 'retry' ? reference.ask(key, payload as Script, now()) : [];
    run.expect(method, await entities[method](Scripted, key, id).catch(codeOf), typeof reply !== 'string' || reply);
    if (typeof reply === 'string') return void reference.of(key).setAside.splice(index, 0, ...removed);
    run.expect(`a repeated ${method}`, await entities[method](Scripted, key, id), false);
  }

  /** Live readers see the changes of a few scripts. */
  async #follow(durable: Durable): Promise<void> {
    const [run, reference, [key]] = [this.#run, this.#reference, this.#pick()];
    const ref = durable.system.entity(Scripted, key);
    const suffixes = ['!', '!', '?'];
    const log = followEvents(ref, { after: await eventCursor(ref) });
    const readers = [log, ref.stream.emitted(), ...suffixes.map((input) => followView(ref, 'suffixed', { input }))];
    const seen = readers.map((): unknown[] => []);
    const reading = Promise.all(readers.map((reader, index) => collect<unknown>(reader, seen[index])));
    const [emitted, values, { length }] = [[] as string[], [reference.of(key).state.value], reference.of(key).events];
    await durable.settle();
    for (const whole of run.several(3, () => newScript(run, []))) {
      const script = whole.filter(({ kind }) => !/erase/i.test(kind));
      await this.#perform(durable, key, script);
      await durable.settle();
      for (const command of script) if (command.kind === 'emit') emitted.push(command.value);
      if (reference.of(key).state.value !== values.at(-1)) values.push(reference.of(key).state.value);
    }
    run.expect(
      'what the live readers have seen',
      seen.with(
        0,
        (seen[0] as { event: string }[]).map(({ event }) => event),
      ),
      [
        reference.of(key).events.slice(length),
        emitted,
        ...suffixes.map((suffix) => values.map((value) => value + suffix)),
      ],
    );
    await Promise.all([reading, ...readers.map((reader) => reader.return?.(undefined))]);
  }

  async #resumeLog({ system }: Durable): Promise<void> {
    const [run, [key]] = [this.#run, this.#pick()];
    const [ref, { events }] = [system.entity(Scripted, key), this.#reference.of(key)];
    const read = async (after: string | undefined): Promise<string[]> => {
      const page = await collect(followEvents(ref, { after, live: false }));
      this.#cursors.push(...page.map((each) => ({ key, ...each })));
      return page.map(({ event }) => event);
    };
    const earlier = this.#cursors.filter((each) => each.key === key).slice(-2 * EVENTS_KEPT);
    const back = run.pick('back', [undefined, 1, 3, Infinity]);
    const latest = await read(back === undefined ? back : await eventCursor(ref, { back }));
    run.expect(`the last ${back} events`, latest, events.slice(-Math.min(back ?? Infinity, EVENTS_KEPT)));
    if (earlier.length === 0) return;
    const { event, cursor } = run.pick('cursor', earlier);
    const rest = events.slice(events.indexOf(event) + 1);
    const isKept = events.includes(event) && rest.length <= EVENTS_KEPT;
    run.expect(
      'the events after a cursor',
      await read(cursor).catch(codeOf),
      isKept ? rest : 'TROUPE_ENTITY_CURSOR_EXPIRED',
    );
  }
}
