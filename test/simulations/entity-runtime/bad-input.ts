/** Generates valid records, definitions and cursors, and damages one part. The valid ones must work, and the others be rejected. */
import { defineEntity, type EntityId, eventCursor, eventLog, followEvents, followView } from '@troupe/entity';
import { encodeValue } from '@troupe/entity/extension';
import {
  decodeRecord,
  type EntityRecord,
  type Extras,
  encodeRecord,
  findGarbage,
  pack,
  partIdsOf,
  type Sequence,
  unpack,
} from '@troupe/entity/internal';
import { collect } from '../model/run.ts';
import { formatOf } from './controlled-store.ts';
import { attempt, type Harness, SLACK, type Workload } from './harness.ts';
import { Programmable } from './programmable.ts';

const IDS = ['T/a', 'T/\u00e9', 'T/\ud800', '"'];
/** The paths of a record's lists of rows. */
const LISTS = [
  [4],
  [5],
  ...[
    'inbox',
    'marks',
    'floors',
    'attachments',
    'archive',
    'itemVersions',
    'outbox.messages',
    'outbox.attached',
    'setAside.messages',
  ].map((path) => [6, ...path.split('.')]),
];
const [DEFINITION, OPTION, UNREADABLE] = [
  'TROUPE_DEFINITION_INVALID',
  'TROUPE_OPTION_INVALID',
  'TROUPE_ENTITY_UNREADABLE',
];
const noop = (): void => {};
/** For each argument and option of `defineEntity`: valid values, invalid values, and the code for those. */
const SETTINGS: Readonly<Record<string, readonly [readonly unknown[], readonly unknown[], string]>> = {
  meta: [[import.meta], [undefined, {}], DEFINITION],
  name: [['Generated', 'n'.repeat(128)], [7, '', 'a/b', 'n'.repeat(129)], DEFINITION],
  init: [[noop], [undefined], DEFINITION],
  on: [[{ get: noop }], [7, null, { get: 7 }], DEFINITION],
  readOnly: [[undefined, []], ['get', ['other']], DEFINITION],
  migrate: [[undefined, noop], [7], DEFINITION],
  migrateItem: [[undefined, noop], [null], DEFINITION],
  hooks: [[undefined, { activated: undefined }, { passivated: noop }], [{ activated: 7 }], DEFINITION],
  durable: [[undefined, true], [false], DEFINITION],
  eventLog: [[{}, { keep: Infinity }], [{ keep: 0 }], OPTION],
  version: [[undefined, 2], [0, 1.5], OPTION],
  views: [[undefined, { noop }], [{ late: async () => {} }], OPTION],
};

export class BadInput implements Workload {
  readonly steps: number = 170;
  readonly expectedLogs: RegExp = /could not be activated|was set aside/;
  readonly operations: Workload['operations'] = {
    'encode a record': [10, () => this.#encode()],
    'load a damaged record': [14, () => this.#loadDamaged()],
    'find garbage': [1, () => this.#findGarbage()],
    define: [6, () => this.#define()],
    'follow with bad options': [2, () => this.#follow()],
    'call a handler that has changed': [1, () => this.#callChanged()],
  };
  readonly #harness: Harness;
  readonly #entity: Programmable<null>;
  readonly #plain: Programmable<null>;

  constructor(harness: Harness) {
    this.#harness = harness;
    this.#entity = new Programmable(harness, 'T', { init: () => null, eventLog: eventLog() });
    this.#plain = new Programmable(harness, 'Plain', { init: () => null });
  }

  /** @param odds One in this many of the optional parts is present. */
  #newRecord(odds: number): EntityRecord {
    const { run } = this.#harness;
    const id = (): string => run.pick('id', IDS);
    const bytes = new Uint8Array(run.pick('bytes', [1, 1, 3_000, 70_000]));
    const small = encodeValue('state', null);
    const has = (): boolean => run.oneIn(odds, 'part');
    const all: Extras = {
      inbox: [[id(), 'write', 0, 0, small, undefined]],
      outbox: {
        retryAt: 1,
        failures: 0,
        messages: [[id(), 'write', 1, 2, small, undefined]],
        ...(has() && { attached: [['x', 0, 1, 1, 3]] }),
      },
      marks: run.several(2, () => [id(), 1, run.nextId()]),
      floors: [[0, 1, 2]],
      attachments: [['x', 1]],
      archive: [['x', 1, false]],
      itemVersions: [[id(), 1]],
      setAside: { count: 1, messages: [['id', small]] },
    };
    const extras = Object.entries(all).filter(has);
    return {
      version: 1,
      state: small,
      reminders: [['name', 'write', 1, 0, 0, small, 1, has() ? ['* * * * *', 'UTC'] : undefined]],
      requests: has() ? [['id', bytes, 'write', 1]] : [],
      extras: extras.length === 0 ? undefined : Object.fromEntries(extras),
    };
  }

  /** Records share buffers, so several are encoded before any is read. */
  #encode(): void {
    const { run } = this.#harness;
    const encoded = run.several(3, () => {
      const record = this.#newRecord(run.pick('odds', [2, 8]));
      const revision: Sequence | undefined = run.pick('revision', [undefined, [2 ** 40, run.nextId()]]);
      const requests = run.oneIn(2, 'packed requests') ? pack(record.requests) : undefined;
      return { record, revision, bytes: encodeRecord('T', record, undefined, revision, requests) };
    });
    for (const { record, revision, bytes } of encoded) {
      const [fields, format] = [unpack(bytes) as unknown[], formatOf(record)];
      run.expect(
        'the format, revision and length',
        [fields[0], fields[7], fields.length],
        [format, revision, revision ? 8 : format > 1 ? 7 : 6],
      );
      run.expect('the decoded record', decodeRecord('T', bytes), {
        ...record,
        extras: record.extras ?? (format > 1 ? {} : undefined),
      });
    }
  }

  async #loadDamaged(): Promise<void> {
    const { run, store, system } = this.#harness;
    const intact = encodeRecord('T', this.#newRecord(1));
    const root = [unpack(intact)];
    const isList = !run.oneIn(3, 'damaged header');
    const [path, damage] = isList
      ? [[...run.deal('list', LISTS), ...run.deal('depth', [[], [0], [0, 0], [0, 1]])], true]
      : run.deal('header', [
          [[], 4],
          [[0], 6],
          [[0], 1],
          [[1], 'U'],
          [[2], 0.5],
          [[3], ''],
          [[6], null],
          [[6], 7],
          [undefined, 0],
        ]);
    const steps = [0, ...(path ?? [])];
    const parent = steps.slice(0, -1).reduce<object>((value, step) => Reflect.get(value, step), root);
    Reflect.set(parent, steps.at(-1) as number, damage);
    const key = `${run.nextId()}`;
    await store.overwrite('T', key, path ? pack(root[0]) : intact.subarray(0, -1));
    const error = (await system
      .entity(this.#entity.definition, key)
      .ask.write([-1, null])
      .catch((thrown) => thrown)) as Error & { code: string };
    const isExplained = /was not changed: Its record (is malformed|has format)/.test(error?.message);
    run.expect(
      `a record that is damaged at ${path}`,
      [error?.code, isExplained, store.rows.has(`T/${key}`)],
      [UNREADABLE, true, false],
    );
  }

  /** Generates the table of an embedded store. Compaction leaves out unused attachments and dropped items, and nothing else. */
  #findGarbage(): void {
    const { run } = this.#harness;
    const rows: [key: Buffer, isGarbage: boolean, value?: Buffer][] = [];
    const keyOf = ({ type, key }: EntityId): Buffer =>
      Buffer.concat([Buffer.of(1, type.length), Buffer.from(type + key, 'utf16le').swap16()]);
    for (let number = 0; number < 6; number++) {
      const [record, isDropped] = [this.#newRecord(2), run.oneIn(2, 'dropped collection')];
      const { attachments, archive, outbox } = record.extras ?? {};
      rows.push([
        keyOf({ type: 'T', key: `${number}` }),
        false,
        Buffer.concat([Buffer.alloc(8), encodeRecord('T', record)]),
      ]);
      if (attachments)
        rows.push([keyOf(partIdsOf(`T/${number}`)('x', 0)), !archive && !outbox?.attached, Buffer.alloc(9)]);
      rows.push([Buffer.of(5, 0, 0, 0, 0, 0, number), isDropped]);
      if (isDropped) rows.push([Buffer.of(6, 0, 0, 0, 0, 0, number), false]);
    }
    const keys = rows.sort(([a], [b]) => a.compare(b)).map(([key]) => key);
    const table = {
      get: (wanted: Buffer) => rows.find(([key]) => key.equals(wanted))?.[2],
      keys: (start: Buffer, end: Buffer, limit: number) =>
        keys.filter((key) => key.compare(start) >= 0 && key.compare(end) < 0).slice(0, limit),
    };
    const owner = run.deal('owner', ['entities 1', 'durable 1', 'other 1']);
    const test = findGarbage(table as never, owner);
    run.expect(
      'the garbage',
      test && keys.map(test),
      owner === 'other 1' ? undefined : rows.map(([, isGarbage]) => isGarbage),
    );
  }

  #define(): void {
    const { run } = this.#harness;
    const mistakes = Object.entries(SETTINGS).flatMap(([option, [, invalid, code]]) =>
      invalid.map((value) => [{ [option]: value }, code] as const),
    );
    const valid = Object.fromEntries(
      Object.entries(SETTINGS).map(([option, [values]]) => [option, run.pick(option, values)]),
    );
    const define = ({ meta, name, ...spec }: Record<string, unknown>): unknown =>
      attempt(() => defineEntity(meta as never, name as never, spec as never).name);
    const [mistake, code] = run.deal('mistake', mistakes);
    run.expect(
      `a definition without and with a bad ${Object.keys(mistake)}`,
      [define(valid), define({ ...valid, ...mistake })],
      [valid['name'], code],
    );
  }

  async #follow(): Promise<void> {
    const harness = this.#harness;
    const { run } = harness;
    const key = `${run.nextId()}`;
    const ref = this.#entity.ref(key);
    const [release, begin] = [harness.store.hold('load'), harness.now()];
    run.expect('a slow cursor', await harness.outcome(eventCursor(ref, { timeout: 100 })), 'TROUPE_ASK_TIMEOUT');
    harness.expectBetween('its delay', harness.now() - begin, 100, 100 + SLACK);
    release();
    const cursor = (await this.#entity.write(key, (_state, ctx) => ctx.append(''))) as string;
    const after = run.deal('cursor', [[cursor], 7, `2${cursor.slice(1)}`, `${cursor}-`]) as string;
    run.expect(
      'a damaged cursor',
      attempt(() => followEvents(ref, { after })),
      'TROUPE_ENTITY_CURSOR_INVALID',
    );
    const foreign = followEvents(ref, {
      after: run.deal('foreign', ['1-1-1', cursor.replace('1-1', '1-2')]),
      live: false,
    });
    run.expect('a foreign cursor', await harness.outcome(collect(foreign)), 'TROUPE_ENTITY_CURSOR_EXPIRED');
    const missing = [() => followEvents(this.#plain.ref(key)), () => followView(ref, 'none')];
    run.expect('a feed that is not defined', attempt(run.deal('feed', missing)), OPTION);
    run.expect('a feed outside a stream', await this.#entity.read(key, (_state, ctx) => ctx.changes()), OPTION);
  }

  /** A stored message can name a read-only handler, which must not get the working state. */
  async #callChanged(): Promise<void> {
    const [harness, entity] = [this.#harness, this.#entity];
    const key = `${harness.run.nextId()}`;
    const ref = entity.ref(key);
    harness.run.expect('the methods of a ref', ['values' in ref.ask, 'write' in ref.stream], [false, false]);
    const other = defineEntity({ url: 'file:///other-version.js' }, 'T', {
      init: noop,
      on: { added: noop, values: noop },
    });
    const stranger = harness.system.entity(other, key);
    harness.run.expect('an unknown handler', await harness.outcome(stranger.ask.added()), 'TROUPE_UNKNOWN_HANDLER');
    await stranger.send.values();
    await ref.send.read(entity.payload((_state, ctx) => ctx.items.put('', 0)));
    const setAside = await collect(harness.entities.setAside(entity.definition, { key }));
    harness.run.expect(
      'the set-aside messages',
      setAside.map(({ error }) => error.code),
      ['TROUPE_UNKNOWN_HANDLER', 'TROUPE_ENTITY_READ_ONLY'],
    );
  }
}
