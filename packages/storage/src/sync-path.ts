import { open } from 'node:fs/promises';

/** Makes the contents of a file, or the entries of a directory, durable. */
export async function syncPath(path: string): Promise<void> {
  const file = await open(path, 'r');
  try {
    await file.sync();
  } finally {
    await file.close();
  }
}
