/** A key set on disk: `public.json`, and one `NAME.private.json` per replica and client. */

import { join } from 'node:path';
import { decodeText } from '@troupe/protocol/internal';
import { currentDisk } from '@troupe/service-kit';
import { serviceError } from './errors.ts';
import { checkKeySet, type KeySet, type NamedKeys } from './keys.ts';

const VERSION = 1;
const PUBLIC_FILE = 'public.json';
const PRIVATE_SUFFIX = '.private.json';

/**
 * Writes a key set into a directory. Private keys are readable by their owner only. It writes all files or none, and
 * never replaces a file.
 *
 * @returns the paths of the files
 * @throws (rejects) TROUPE_PBFT_KEYS_NOT_WRITTEN, TROUPE_PBFT_KEYS_INVALID, TROUPE_PBFT_KEYS_FOREIGN
 */
export async function writeKeys(directory: string, keys: KeySet): Promise<string[]> {
  checkKeySet(keys);
  const { replicas, clients, privateKeys, current } = keys;
  return await writeKeyFiles(directory, [
    { name: PUBLIC_FILE, isPrivate: false, content: { replicas, clients, current } },
    ...privateKeys.map((content) => ({ name: content.name + PRIVATE_SUFFIX, isPrivate: true, content })),
  ]);
}

/** Writes all of these files or none, and never replaces one. */
export async function writeKeyFiles(
  directory: string,
  files: readonly { readonly name: string; readonly isPrivate: boolean; readonly content: object }[],
): Promise<string[]> {
  const disk = currentDisk();
  const written: string[] = [];
  const write = async (name: string, mode: number, content: object): Promise<void> => {
    const path = join(directory, name);
    const text = `${JSON.stringify({ version: VERSION, ...content }, null, 2)}\n`;
    await disk.writeFile(path, text, { exclusive: true, mode }).catch((error: Error) => {
      if (causeOf(error).code !== 'EEXIST') written.push(path);
      throw error;
    });
    written.push(path);
  };
  try {
    await disk.makeDirectory(directory);
    for (const { name, isPrivate, content } of files) await write(name, isPrivate ? 0o600 : 0o644, content);
    await disk.syncDirectory(directory);
    return written;
  } catch (error) {
    await Promise.allSettled(written.map((path) => disk.remove(path)));
    const message = `Cannot write keys to ${directory}: ${causeOf(error as Error).message}. Choose a new or empty directory.`;
    throw serviceError('TROUPE_PBFT_KEYS_NOT_WRITTEN', message, { directory }, error);
  }
}

/**
 * Reads the public keys and every private key file in a directory.
 *
 * @throws (rejects) TROUPE_PBFT_KEYS_MISSING, TROUPE_PBFT_KEYS_INVALID, TROUPE_PBFT_KEYS_FOREIGN
 */
export async function readKeys(directory: string): Promise<KeySet> {
  const { replicas, clients, current } = await readKeyFile<KeySet>(join(directory, PUBLIC_FILE));
  // Hidden files are skipped: archives made on macOS add one beside each file.
  const files = (await currentDisk().list(directory)).filter(
    (file) => file.endsWith(PRIVATE_SUFFIX) && !file.startsWith('.'),
  );
  const privateKeys: NamedKeys[] = [];
  for (const file of files.sort()) {
    const { name, signing, agreement } = await readKeyFile<NamedKeys>(join(directory, file));
    privateKeys.push({ name, signing, agreement });
  }
  const keys = { replicas, clients, privateKeys, ...(current !== undefined && { current }) };
  checkKeySet(keys);
  return keys;
}

/** Returns the file system's own error. */
const causeOf = (error: Error): NodeJS.ErrnoException => (error.cause ?? error) as Error;

/** @param action the action of `troupe pbft` that creates the file */
export async function readKeyFile<T>(path: string, action = 'keygen'): Promise<T> {
  const missing = (why: string, cause?: Error): Error => {
    const message = `Cannot read the key file ${path}: ${why}. Create it ${action === 'keygen' ? 'with generateKeys and writeKeys, or ' : ''}with: npx troupe pbft ${action}`;
    return serviceError('TROUPE_PBFT_KEYS_MISSING', message, { path }, cause);
  };
  const bytes = await currentDisk()
    .readFile(path)
    .catch((error: Error) => {
      throw missing(causeOf(error).message, error);
    });
  if (bytes === undefined) throw missing('it does not exist (ENOENT)');
  let advice = 'Restore the original file.';
  try {
    const content = JSON.parse(decodeText(bytes)) as T & { readonly version?: unknown };
    if (content.version === VERSION) return content;
  } catch {
    // The parser's message is not passed on, because it may quote a private key.
    advice =
      'It is not a valid JSON object. Check for comments, trailing commas and an encoding other than UTF-8 or UTF-16 with a byte order mark, or restore the original file.';
  }
  const message = `${path} is not a PBFT key file of version ${VERSION}. ${advice}`;
  throw serviceError('TROUPE_PBFT_KEYS_INVALID', message, { path });
}
