/**
 * Checks that a backup shows one moment. During the backup, a writer stores the numbers 1, 2, 3 and so on, one at a time.
 * An odd number gets its own key, and the even numbers overwrite each other. The restored keys must match a prefix of
 * those writes.
 */
import type { AnyOperations, Caller, Client } from './workload.ts';

/** The writes that are acknowledged before the backup begins. */
const WRITES_BEFORE = 2;
const WRITES_MAX = 30;

/** Stores numbers in a service. */
interface Registers<Handle> {
  write(caller: Caller<Handle>, key: string, value: number): Promise<unknown>;
  /** Resolves with 0 if the key has no value. */
  read(caller: Caller<Handle>, key: string): Promise<number>;
}

const keyOf = (file: string, number: number): string => `${file}/${number % 2 === 0 ? 'even' : number}`;
const numbersTo = (length: number): number[] => Array.from({ length }, (_, index) => index + 1);

/** Returns the operations that the check needs. */
export function onlineBackupOperations<Handle>(
  backup: (caller: Caller<Handle>, file: string) => Promise<void>,
  { write, read }: Registers<Handle>,
) {
  return {
    async backupDuringWrites(caller: Caller<Handle>, file: string): Promise<void> {
      let [written, last] = [0, WRITES_BEFORE];
      const writeAll = async (): Promise<void> => {
        while (written < last) await write(caller, keyOf(file, ++written), written);
      };
      await writeAll();
      last = WRITES_MAX;
      await Promise.all([backup(caller, file).finally(() => (last = 0)), writeAll()]);
    },
    readRestored: (caller: Caller<Handle>, file: string): Promise<number[]> =>
      Promise.all(numbersTo(WRITES_MAX).map((number) => read(caller, keyOf(file, number)))),
  };
}

/** Reads the restored service. Returns a description if it does not show one moment of the backup. */
export async function findTornBackup(operator: Client<AnyOperations>, file: string): Promise<string | undefined> {
  const values = (await operator.until('readRestored', file)) as number[];
  const found = [...new Set(values)].filter((value) => value > 0).sort((a, b) => a - b);
  const last = Math.max(WRITES_BEFORE, ...found);
  const expected = numbersTo(last).filter((number) => number % 2 === 1 || number >= last - 1);
  return `${found}` === `${expected}` ? undefined : `${file} has [${found}], but write ${last} left [${expected}]`;
}
