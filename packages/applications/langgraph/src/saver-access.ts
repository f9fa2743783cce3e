/** A saver's access to its entities, in the application's system or in one of its own. */

import { actorError, type System } from '@troupe/actors';
import { isTransient, nextPause } from '@troupe/protocol/internal';
import { clientHost } from '@troupe/service-kit';
import { type Directory, openDirectory } from './directory.ts';

/** The pauses between the attempts of a call, and the time after which none starts, in milliseconds. */
const RETRY = { min: 20, max: 1_000, timeout: 30_000 } as const;

export class SaverAccess {
  private readonly source: System | string;
  private opening: Promise<Directory> | undefined = undefined;
  private closing: Promise<void> | undefined = undefined;
  private isClosed = false;

  /** @param source The application's system, or a directory. */
  constructor(source: System | string) {
    this.source = source;
  }

  /** Runs an idempotent call, and repeats it while the entity or its store is unavailable. */
  async call<T>(request: (system: System) => Promise<T>): Promise<T> {
    if (this.isClosed) throw actorError('TROUPE_STOPPED', 'This TroupeSaver has been closed. Create another one.');
    if (typeof this.source !== 'string') return await withRetries(this.source, request);
    this.opening ??= openDirectory(this.source).catch((error: unknown) => {
      this.opening = undefined;
      throw error;
    });
    return await (await this.opening).use((system) => withRetries(system, request));
  }

  async close(): Promise<void> {
    const { opening } = this;
    this.isClosed = true;
    this.closing ??= opening?.then(
      (directory) => directory.release(),
      () => {},
    );
    await this.closing;
  }
}

async function withRetries<T>(system: System, request: (system: System) => Promise<T>): Promise<T> {
  const host = clientHost(system);
  const deadline = host.now() + RETRY.timeout;
  for (let pause: number = RETRY.min; ; pause = nextPause(RETRY, pause)) {
    try {
      return await request(system);
    } catch (error) {
      if (!isTransient(error) || host.now() >= deadline) throw error;
    }
    await host.sleep(pause);
  }
}
