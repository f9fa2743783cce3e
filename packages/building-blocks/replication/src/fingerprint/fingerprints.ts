/**
 * The fingerprint of a handler covers its source, and the declarations that it uses in the program's own files. No value
 * of the running process counts, so an unchanged program has the same fingerprints in every process, thread and bundle.
 * Equal fingerprints prove nothing: the environment, data files and installed packages are left out.
 */
import { fileURLToPath } from 'node:url';
import { optionInvalid } from '@troupe/actors';
import { ownUrl } from './libraries.ts';
import { type Hashes, hashAt, moduleHashes } from './module-hashes.ts';
import { algorithmOf, hashText } from './source-hash.ts';

/** @internal A hash, with the number of its algorithm in the higher bits. It is 0 if the source is unknown. */
export type Fingerprint = number;

/**
 * @internal The fingerprints of one definition. A path starts at its third argument, as in `['on', 'deposit']`,
 * `['previous', 'init']`, `['migrate']` or `['uses', 'log', 'writes', 'append']`. A machine has `['apply']`. It may
 * begin with a `depthKey`.
 */
export interface Fingerprints {
  /** Returns the fingerprint that `sameAs` gives the code, or else its own. */
  at(path: readonly string[]): Fingerprint;
  /** Returns the entry of `sameAs` that gives the code the fingerprint `other`. A further edit voids it. */
  sameAsEntry(path: readonly string[], other: Fingerprint): string;
}

const ENTRY = /^[0-9a-z]{1,10}=[0-9a-z]{1,10}$/;

/** @internal Whether two fingerprints show an edit. An unknown one does not, and neither does another algorithm's. */
export function isEdited(one: Fingerprint | undefined, other: Fingerprint | undefined): boolean {
  return !!one && !!other && one !== other && algorithmOf(one) === algorithmOf(other);
}

/**
 * @internal Reads the source of a definition. Call it while the definition loads, because a deployment may replace the
 * files later.
 * @throws TROUPE_OPTION_INVALID
 */
export function fingerprintsOf(
  meta: Pick<ImportMeta, 'url'>,
  name: string,
  sameAs: readonly string[] = [],
): Fingerprints {
  if (!Array.isArray(sameAs) || !sameAs.every((entry) => typeof entry === 'string' && ENTRY.test(entry)))
    throw optionInvalid('sameAs', 'the list that an error about edited code has given', sameAs);
  const aliases = new Map(sameAs.map((entry: string) => entry.split('=') as [string, string]));
  const hashes = hashesOf(meta);
  const own = (path: readonly string[]): Fingerprint => hashAt(hashes, [name, ...path]);
  // Two handlers with the same source may replace different ones.
  const keyOf = (path: readonly string[]): string => hashText(`${own(path)} ${path.at(-1)}`).toString(36);
  return {
    at(path) {
      const alias = aliases.size > 0 ? aliases.get(keyOf(path)) : undefined;
      return alias === undefined ? own(path) : Number.parseInt(alias, 36);
    },
    sameAsEntry: (path, other) => `${keyOf(path)}=${other.toString(36)}`,
  };
}

/** The bundler's plugin adds `hashes`, because a bundle has no source files. */
function hashesOf(meta: { readonly url: string; readonly hashes?: string }): Hashes {
  if (meta?.hashes !== undefined) return JSON.parse(meta.hashes) as Hashes;
  try {
    // In a bundle without the plugin, the program's code cannot be told from Troupe's.
    return meta.url === ownUrl() ? 0 : moduleHashes(fileURLToPath(meta.url)).hashes;
  } catch {
    // The URL names no file.
    return 0;
  }
}
