/** A saver's access to its entities, in the application's system or in one of its own. */

import { actorError, type System } from '@troupe/actors';
import { start } from '@troupe/entity';
import { isTransient, nextPause } from '@troupe/protocol/internal';
import { clientHost } from '@troupe/service-kit';
import { createSystem } from '@troupe/threads';
import { Checkpoints } from './checkpoints.ts';

/** The pauses between the attempts of a call, and the time after which none starts, in milliseconds. */
const RETRY = { min: 20, max: 1_000, timeout: 30_000 } as const;

export class Connection {
  private readonly source: System | string;
  private opening: Promise<System> | undefined = undefined;
  private calls = 0;
  private isClosed = false;

  /** @param source The application's system, or a directory. */
  constructor(source: System | string) {
    this.source = source;
  }

  /** Runs an idempotent call, and repeats it while the entity or its store is unavailable. */
  async call<T>(request: (system: System) => Promise<T>): Promise<T> {
    if (this.isClosed) throw actorError('TROUPE_STOPPED', 'This TroupeSaver has been closed. Create another one.');
    if (typeof this.source !== 'string') return await withRetries(this.source, request);
    const system = await (this.opening ??= this.open(this.source));
    // An idle saver must not keep the process alive.
    if (this.calls++ === 0) system.ref();
    try {
      return await withRetries(system, request);
    } finally {
      if (--this.calls === 0 && !this.isClosed) system.unref();
    }
  }

  async close(): Promise<void> {
    this.isClosed = true;
    const system = await this.opening?.catch(() => undefined);
    system?.ref();
    await system?.[Symbol.asyncDispose]();
  }

  private async open(directory: string): Promise<System> {
    // The application may still be finishing a graph after SIGTERM.
    const system = await createSystem({ handleSigterm: false });
    try {
      await start(system, { entities: [Checkpoints], storage: { directory } });
      return system;
    } catch (error) {
      await system[Symbol.asyncDispose]();
      this.opening = undefined;
      throw error;
    }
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
