/**
 * One file for each join or leave that has not finished. After a crash, it distinguishes that member's volume from the
 * volume of a removed member, which is kept and must not be used again.
 */
import { join } from 'node:path';
import type { Disk } from '@troupe/actors';
import { readText, removeDurably, writeDurably } from '@troupe/service-kit';

interface Marker {
  readonly version: number;
  readonly id: string;
  readonly node: string;
}

const VERSION = 1;

export class ChangeMarkers {
  readonly #disk: Disk;
  readonly #directory: string;

  constructor(disk: Disk, directory: string) {
    this.#disk = disk;
    this.#directory = directory;
  }

  has(id: string): Promise<boolean> {
    return this.#disk.exists(join(this.#directory, id));
  }

  add(id: string, node: string): Promise<void> {
    const marker: Marker = { version: VERSION, id, node };
    return writeDurably(this.#disk, join(this.#directory, id), `${JSON.stringify(marker)}\n`);
  }

  async delete(id: string): Promise<void> {
    if (await this.has(id)) await removeDurably(this.#disk, join(this.#directory, id));
  }

  /** Returns the node of each marked member. A marker that was not written completely is skipped. */
  async all(): Promise<Map<string, string>> {
    const nodes = new Map<string, string>();
    for (const name of await this.#disk.list(this.#directory)) {
      const marker = parsed<Marker>(await readText(this.#disk, join(this.#directory, name)));
      if (marker?.version === VERSION && marker.id === name) nodes.set(name, marker.node);
    }
    return nodes;
  }
}

/** Returns null unless the text is JSON. */
export function parsed<T>(text = ''): T | null {
  try {
    return JSON.parse(text) as T | null;
  } catch {
    return null;
  }
}
