/**
 * One file for each join that has not finished. It tells the volume of a member that was joining during a crash from that
 * of a removed member, whose data must not be used again.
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

export class JoinMarkers {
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

  /** Returns the node of each joining member. A marker that was not written completely is skipped. */
  async all(): Promise<Map<string, string>> {
    const joins = new Map<string, string>();
    for (const name of await this.#disk.list(this.#directory)) {
      const marker = parsed<Marker>(await readText(this.#disk, join(this.#directory, name)));
      if (marker?.version === VERSION && marker.id === name) joins.set(name, marker.node);
    }
    return joins;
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
