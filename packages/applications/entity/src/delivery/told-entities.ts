/**
 * The entities that the attempts of a step or a job have told. Its run or queue stores each entity before the first tell is
 * sent to it, so the next attempt knows them all, even after a crash.
 *
 * While a save is pending, all calls of the attempt are held, so that they keep their order. They share the next save.
 * They are dropped if the attempt is abandoned meanwhile, unless the compensations of its run wait for them.
 *
 * The stored list has the hash of each checkpoint, followed by the JSON of each `type/key` that was told after it. It is
 * split into pages, and a save rewrites only the last. The entries before the stored checkpoint no longer count.
 */

import { nextPause } from '@troupe/protocol/internal';
import { Caller } from '@troupe/service-kit/internal';
import { pack, unpack } from '../data/record.ts';
import type { HeldCalls } from '../routing/router.ts';
import { sleep } from '../waiting.ts';
import { notSent, type OutputGate } from './output-gate.ts';
import { OVERTAKES } from './request-order.ts';

/** Replaces the stored pages from the index `from` on. */
export interface ToldPages {
  readonly from: number;
  readonly pages: readonly Uint8Array[];
}

/** The list as its run or queue keeps it. */
export interface ToldStore {
  readonly pages: readonly Uint8Array[];
  /** Resolves with false if the attempt has been superseded. @param options Those of the ask that saves the change. */
  save(change: ToldPages, options: { readonly timeout: number }): Promise<boolean>;
}

/** `round` is that of the `TellLog`. The list of an earlier round is ignored. */
type Page = readonly [format: number, round: number, entries: readonly string[]];

const FORMAT = 1;
/** The entries of a page. It is part of the format. */
const PAGE_LENGTH = 128;
/** A save takes no further page once it has this many bytes. */
const SAVE_BYTES = 2 ** 19;
/** The bounds on the delay before a failed save is repeated, in milliseconds. */
const RETRY = { min: 50, max: 2_000 } as const;

/** The attempt may have a held call to its own run or queue. */
const SAVE_OPTIONS = { timeout: Infinity, [OVERTAKES]: true } as const;

const isEntity = (entry: string): boolean => entry.startsWith('"');

export class ToldEntities implements HeldCalls {
  /** Present while calls are held. Never rejects. */
  released: Promise<void> | undefined = undefined;
  private readonly gate: OutputGate;
  private readonly store: ToldStore;
  private readonly round: number;
  private entries: string[];
  /** The number of entries that are stored at their index. */
  private stored = 0;
  /** The index of the next checkpoint that only an earlier attempt has reached. */
  private ahead = Infinity;
  /** The listed entities since the last checkpoint, and whether this attempt has told each. */
  private readonly current = new Map<string, boolean>();
  private savedCheckpoint: string;
  private hasUnsaved = false;
  private readonly held: Parameters<HeldCalls['add']>[0][] = [];
  /** Set once the attempt can no longer save. Its calls then fail. */
  private error: unknown = undefined;

  constructor(gate: OutputGate, store: ToldStore, round: number, checkpoint: string) {
    const pages = store.pages.map((bytes) => unpack(bytes) as Page);
    const entries = pages.flatMap((page) => (page[1] === round ? page[2] : []));
    // This attempt need not reach a checkpoint that no tell has followed.
    entries.length = entries.findLastIndex(isEntity) + 1;
    const start = entries.lastIndexOf(checkpoint);
    this.gate = gate;
    this.store = store;
    this.round = round;
    this.savedCheckpoint = checkpoint;
    this.entries = start < 0 ? [checkpoint] : entries;
    if (start < 0) return;
    this.stored = entries.length;
    this.repeatFrom(start);
  }

  /** Called before each tell to `type/key`. */
  onTell(id: string): void {
    const entry = JSON.stringify(id);
    const isListed = this.current.has(entry);
    this.current.set(entry, true);
    if (isListed) return;
    this.entries.push(entry);
    this.hasUnsaved = true;
    this.gate.held = this;
    // The save is not a call of the attempt, which would be held.
    Caller.outside(() => void (this.released ??= Promise.resolve().then(() => this.saveAndRelease())));
  }

  add(release: (error: unknown) => void): void {
    if (this.error === undefined) this.held.push(release);
    else release(this.error);
  }

  /** Returns an entity that an earlier attempt has told before this checkpoint, or before its end, and this one has not. */
  findOmitted(checkpoint?: string): string | undefined {
    const ahead = this.entries.slice(this.ahead);
    const end = checkpoint === undefined ? -1 : ahead.indexOf(checkpoint);
    const entry =
      this.current.entries().find(([, isTold]) => !isTold)?.[0] ??
      (end < 0 ? ahead : ahead.slice(0, end)).find(isEntity);
    return entry && JSON.parse(entry);
  }

  onCheckpoint(checkpoint: string): void {
    const index = this.entries.indexOf(checkpoint, this.ahead);
    this.current.clear();
    if (index >= 0) return this.repeatFrom(index);
    this.ahead = Infinity;
    this.entries.push(checkpoint);
  }

  onCheckpointSaved(checkpoint: string): void {
    this.savedCheckpoint = checkpoint;
    if (this.released === undefined) this.compact();
  }

  /** Loads the entities that follow the checkpoint at an index. */
  private repeatFrom(index: number): void {
    const { entries } = this;
    let next = index + 1;
    while (isEntity(entries[next] ?? '')) this.current.set(entries[next++] as string, false);
    this.ahead = next < entries.length ? next : Infinity;
  }

  /** Drops the entries before the saved checkpoint, if one page can replace the stored list. */
  private compact(): void {
    const start = this.entries.lastIndexOf(this.savedCheckpoint, this.ahead - 1);
    if (start <= 0 || this.entries.findLastIndex(isEntity) >= start + PAGE_LENGTH) return;
    this.entries = this.entries.slice(start);
    this.ahead -= start;
    this.stored = 0;
  }

  private async saveAndRelease(): Promise<void> {
    const { held, gate } = this;
    // The calls of other code must not wait behind calls that will be dropped.
    const dropIfLate = (): void => {
      this.error ??= gate.lateError();
      if (this.error !== undefined) for (const release of held.splice(0)) release(this.error);
    };
    const stopListening = gate.onAbandoned(dropIfLate);
    dropIfLate();
    do {
      const count = held.length;
      if (this.hasUnsaved && this.error === undefined) await this.save().catch((error) => (this.error ??= error));
      for (const release of held.splice(0, count)) release(this.error);
    } while (held.length > 0);
    stopListening();
    this.released = undefined;
    if (this.error === undefined) gate.held = undefined;
  }

  private async save(): Promise<void> {
    this.hasUnsaved = false;
    this.compact();
    const { entries, round } = this;
    for (const end = entries.length; this.stored < end;) {
      const from = Math.floor(this.stored / PAGE_LENGTH);
      const pages: Uint8Array[] = [];
      let next = from * PAGE_LENGTH;
      for (let bytes = 0; next < end && bytes < SAVE_BYTES; next += PAGE_LENGTH) {
        const page = pack([FORMAT, round, entries.slice(next, Math.min(next + PAGE_LENGTH, end))] satisfies Page);
        pages.push(page);
        bytes += page.length;
      }
      if (!(await this.write({ from, pages }))) throw notSent(this.gate.label);
      this.stored = Math.min(next, end);
    }
  }

  private async write(change: ToldPages): Promise<boolean> {
    const { gate } = this;
    for (let delay: number = RETRY.min; ; delay = nextPause(RETRY, delay)) {
      try {
        return await this.store.save(change, SAVE_OPTIONS);
      } catch (err) {
        if (gate.isAbandoned) throw err;
        if (delay === RETRY.min) gate.activation.log.warn({ err }, 'tells wait until their receivers can be recorded');
      }
      await sleep(gate.activation.kernel, delay);
    }
  }
}
