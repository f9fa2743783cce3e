/** The fingerprints of the code that runs a definition's commands, and what an error says about an edit of it. */
import type { Versions } from '@troupe/state-machine/internal';
import { type Fingerprint, type Fingerprints, isEdited } from '../fingerprint/fingerprints.ts';
import { depthKey } from '../fingerprint/module-hashes.ts';

/** @internal The known fingerprints of a program. A key is a version and a part, as in `1 apply`, `2 on.deposit` or `2 init`. */
export type Code = Readonly<Record<string, Fingerprint>>;

/** @internal */
export const keyOf = (version: number, ...part: string[]): string => `${version} ${part.join('.')}`;

export const versionIn = (key: string): number => Number.parseInt(key, 10);

/** Returns the keys whose code differs. A part that only one program has is no edit. */
export const editedKeys = (one: Code, other: Code | undefined): string[] =>
  Object.keys(one).filter((key) => isEdited(one[key], other?.[key]));

/** @internal */
export class ProgramCode {
  readonly all: Code;
  readonly #fingerprints: Fingerprints | undefined;
  readonly #paths: ReadonlyMap<string, readonly string[]>;

  /** Without arguments, no fingerprint is known. @param paths the path in the source for each key */
  constructor(fingerprints?: Fingerprints, paths: Iterable<readonly [string, readonly string[]]> = []) {
    this.#fingerprints = fingerprints;
    this.#paths = new Map(paths);
    const entries = Array.from(this.#paths, ([key, path]) => [key, fingerprints?.at(path) ?? 0] as const);
    this.all = Object.fromEntries(entries.filter(([, fingerprint]) => fingerprint !== 0));
  }

  /** Returns the code of a machine or a table. @param base the path of a table that is a part of a protocol */
  static of<State>(fingerprints: Fingerprints, versions: Versions<State>, base: readonly string[] = []): ProgramCode {
    const start = base.length > 0 ? base : [depthKey(versions.latest - versions.oldest)];
    const paths = [...versions.code.keys()].flatMap((version) => {
      const handlers = versions.handlersAt?.(version)?.on.map((name) => ['on', name]);
      const previous = Array<string>(versions.latest - version).fill('previous');
      const parts = [...(handlers === undefined ? [['apply']] : [['init'], ...handlers]), ['migrate']];
      return parts.map((part) => [keyOf(version, ...part), [...start, ...previous, ...part]] as const);
    });
    return new ProgramCode(fingerprints, paths);
  }

  get isKnown(): boolean {
    return Object.keys(this.all).length > 0;
  }

  /** Returns the names of these parts, and the setting that declares their edits harmless. */
  describe(keys: readonly string[], other: Code): { names: string; advice: string; sameAs: string[] } {
    const sameAs = keys.flatMap(
      (key) => this.#fingerprints?.sameAsEntry(this.#paths.get(key) ?? [], other[key] as Fingerprint) ?? [],
    );
    return {
      names: [...new Set(keys.map((key) => `'${key.replace(/^\d+ (on\.|writes\.)?/, '')}'`))].join(', '),
      advice: `If every command keeps its outcome, add this to the definition's settings instead: sameAs: ${JSON.stringify(sameAs)}.`,
      sameAs,
    };
  }
}
