/** A ledger with several kinds of state, the edits that a deployment makes to it, and the engines that run it. */
import { deriveKeys } from '@troupe/pbft/internal';
import { registerClass, type System } from 'troupe';
import { durableCausal } from 'troupe/broadcast';
import { defineReplicated, replicated } from 'troupe/compose';
import * as paxos from 'troupe/paxos';
import * as pbft from 'troupe/pbft';
import * as raft from 'troupe/raft';

// biome-ignore lint/suspicious/noExplicitAny: states and edits are combined freely.
type Any = any;

/** A state is `{ book }`. A table registers `Base`, unless the state is plain. */
export interface Kind {
  readonly Base: new (fields: Any) => object;
  /** Returns the fields of a book. */
  open(book: Any): Any;
  readonly isPlain?: true;
  /** Whether a machine uses a plain object in place of `Base`. */
  readonly isRecord?: boolean;
  /** Whether the snapshot omits data that matters. */
  readonly isIncomplete?: true;
  fresh?(): object;
  onAdd?(fields: Any, cents: number, book: Any): void;
  onRead?(fields: Any): number;
}

class Public {
  constructor(fields: Any) {
    Object.assign(this, fields);
  }
}
class Private {
  readonly #fields: Any;
  constructor(fields: Any) {
    this.#fields = fields;
  }
  static open = (book: Private) => book.#fields;
}
const weak = new WeakMap<object, Any>();
class Weak {
  constructor(fields: Any) {
    weak.set(this, fields);
  }
}

const sum = (items: number[]) => items.reduce((a, b) => a + b, 0);
const visible = { Base: Public, isRecord: true, open: (book: Any) => book };
const inWeakMap = { Base: Weak, open: (book: Any) => weak.get(book) };
const fresh = () => ({ cache: null });
const incomplete: Partial<Kind> = {
  isIncomplete: true,
  fresh: () => ({ notes: [] }),
  onAdd: (book, cents) => book.notes.push(cents),
};

export const STATES: Record<string, Kind> = {
  plain: { ...visible, isPlain: true },
  'omitted cache': { ...visible, fresh, onAdd: (book) => (book.cache = sum(book.items)) },
  'cache filled by a read': {
    ...visible,
    fresh,
    onAdd: (book) => (book.cache = null),
    onRead: (book) => (book.cache ??= sum(book.items)),
  },
  'private fields': { Base: Private, open: Private.open },
  // No edit changes the visible part.
  'private fields and a cache': {
    Base: Private,
    open: Private.open,
    onAdd: ({ items }, _, book) => (book.count = items.length),
  },
  'WeakMap fields': inWeakMap,
  'public class': { ...visible, isRecord: false },
  incomplete: { ...visible, ...incomplete },
  'incomplete WeakMap': { ...inWeakMap, ...incomplete },
};

const toBytes = (value: unknown) => Buffer.from(JSON.stringify(value));
const fromBytes = (bytes: Uint8Array) => JSON.parse(Buffer.from(bytes).toString());

/** What the ledger's machine and table are made of. */
export interface Code {
  readonly handler: string;
  create(): Any;
  add(state: Any, cents: number): unknown;
  encode(book: Any): unknown;
  decode(saved: Any): object;
  /** The fields of the snapshot besides the book. */
  save(state: Any): object;
  load(saved: Any): object;
}

/** Each edit replaces some parts of the old code. */
export const EDITS: Record<string, (old: Code, kind: Kind) => Partial<Code>> = {
  none: () => ({}),
  'changed apply': (old) => ({ add: (state, cents) => old.add(state, cents + 7) }),
  'renamed handler': () => ({ handler: 'credit' }),
  'corrected snapshot': (_, { open }) => ({ encode: (book) => ({ ...open(book) }) }),
  'new field': (old) => ({
    create: () => ({ ...old.create(), bonus: 0 }),
    add(state, cents) {
      state.bonus = (state.bonus ?? 0) + 5;
      return old.add(state, cents);
    },
    save: ({ bonus }) => ({ bonus }),
    load: ({ bonus = 0 }) => ({ bonus }),
  }),
  'changed format': (old, { open }) => ({
    encode: (book) => open(book).items.join(' '),
    decode: (saved) =>
      old.decode(typeof saved === 'string' ? { items: saved.split(' ').filter(Boolean).map(Number) } : saved),
  }),
  'changed result': (old) => ({ add: (state, cents) => ({ count: old.add(state, cents) }) }),
  // The format stays, and `restore` removes the entries that the program no longer accepts.
  'migrating restore': (old) => ({
    decode: (saved) => old.decode({ ...saved, items: saved.items.filter((cents: number) => cents !== 200) }),
  }),
};

/** One version of the program. Its write `probe` reports what each member holds. */
export type Version = ReturnType<typeof versionOf>;

function versionOf(code: Code, { open, onRead, isIncomplete }: Kind, onProbe: (view: string) => void) {
  const view = ({ book, bonus = 0 }: Any) =>
    `items ${open(book).items}, bonus ${bonus}${isIncomplete ? `, notes ${open(book).notes}` : ''}`;
  const on = { [code.handler]: code.add, probe: (state: Any) => void onProbe(view(state)) };
  const machine = {
    create: code.create,
    apply(state: Any, [name, value]: [string, number]) {
      if (on[name] === undefined) throw new Error(`Unknown command ${name}`);
      return on[name](state, value);
    },
    query: ({ book }: Any) => onRead?.(open(book)) ?? 0,
    snapshot: (state: Any) => toBytes({ book: code.encode(state.book), ...code.save(state) }),
    restore(bytes: Uint8Array) {
      const saved = fromBytes(bytes);
      return { book: code.decode(saved.book), ...code.load(saved) };
    },
  };
  return { code, on, machine, view };
}

/** Call a version's function to deploy it, which registers the class of a table. */
export function versionsOf(kind: Kind, edit: string, isTable: boolean, onProbe: (view: string) => void) {
  const { Base, open, isRecord, isPlain } = kind;
  class Book extends Base {}
  const decode = (saved: Any) => {
    const fields = { ...kind.fresh?.(), ...saved };
    return isRecord && (isPlain || !isTable) ? fields : new Book(fields);
  };
  const old: Code = {
    handler: 'add',
    create: () => ({ book: decode({ items: [] }) }),
    add({ book }, cents) {
      const count = open(book).items.push(cents);
      kind.onAdd?.(open(book), cents, book);
      return count;
    },
    encode: (book) => ({ items: [...open(book).items] }),
    decode,
    save: () => ({}),
    load: () => ({}),
  };
  const deploy = (code: Code) => (): Version => {
    if (isTable) registerClass('edits/Book', Book, { encode: code.encode, decode: code.decode as Any });
    return versionOf(code, kind, onProbe);
  };
  return { old: deploy(old), edited: deploy({ ...old, ...EDITS[edit]?.(old, kind) }) };
}

export interface Ledger {
  write(handler: string, value: number): Promise<unknown>;
  read(): Promise<unknown>;
  backup(file: string): Promise<unknown>;
}

interface Engine {
  readonly members: string;
  readonly isTable: boolean;
  start(system: System, version: Version, options: object): Promise<Ledger>;
}

let definitions = 0;
const newMeta = () => ({ url: `${import.meta.url}?${definitions++}` });

const onMachine = (members: string, start: Any, define: Any, settings?: object, more?: object): Engine => ({
  members,
  isTable: false,
  async start(system, { machine }, options) {
    const handle = await start(system, {
      ...more,
      ...options,
      machine: define(newMeta(), 'Ledger', machine, settings),
    });
    return {
      write: (handler, value) => handle.propose([handler, value]),
      read: () => handle.read(null),
      backup: (file) => handle.backup(file),
    };
  },
});

const onBroadcast = (broadcast?: Any): Engine => ({
  members: 'abc',
  isTable: true,
  async start(system, { on, machine }, options) {
    const table = replicated({ init: machine.create, on, reads: { total: machine.query } }, broadcast);
    const handle: Any = await (defineReplicated as Any)(newMeta(), 'Ledger', table, 'broadcast').start(system, options);
    return {
      write: (handler, value) => handle.ask[handler](value, { member: 'a' }),
      read: () => handle.ask.total(undefined, { member: 'a' }),
      backup: (file) => handle.backup(file),
    };
  },
});

const keys = deriveKeys({ nodes: [...'abcd'] }, 'test');

export const ENGINES = {
  raft: onMachine('abc', raft.start, raft.defineRaft),
  paxos: onMachine('abc', paxos.start, paxos.definePaxos),
  pbft: onMachine('abcd', pbft.start, pbft.definePbft, { pbft: { checkpointInterval: 16 } }, { keys }),
  'total order': onBroadcast(),
  causal: onBroadcast(durableCausal()),
};
