/** A simulated disk that knows which names a power loss could still undo, and injects a fault at a chosen operation. */
import { posix } from 'node:path';
import type { Disk } from '@troupe/actors';
import { TroupeError } from '@troupe/protocol';
import { readText } from '@troupe/service-kit';
import type { SimulatedDisk } from '@troupe/sim';
import type { Run } from '../model/run.ts';

type Method = Exclude<keyof Disk, 'resolve' | 'size'>;

export interface DiskFault {
  readonly kind: 'kill' | 'power loss' | 'failure' | 'hang';
  readonly method: Method;
  /** How many calls of the method succeed first. */
  skips: number;
}

/** The process on whose behalf a disk works. */
export interface DiskUser {
  readonly isDead: boolean;
  /** Cleared when it has happened. */
  fault: DiskFault | undefined;
  /** Called before each operation. */
  onDisk: ((method: Method, path: string, argument: unknown) => void) | undefined;
  /** Records a resource until the returned function is called. A kill calls `release`. */
  hold(resource: string, release?: () => unknown): () => void;
  kill(isPowerLoss: boolean): Promise<void>;
}

/** The result of an operation whose process has been killed. */
export const never = (): Promise<never> => new Promise(() => {});

/** @param calls about how often the operation under test calls each method */
export function drawFault(run: Run, calls: Partial<Record<Method, number>>): DiskFault {
  const points = Object.entries(calls).flatMap(([method, length]) =>
    Array.from({ length }, (_, skips) => ({ method: method as Method, skips })),
  );
  return { ...run.deal('fault point', points), kind: run.pick('fault', ['kill', 'kill', 'power loss', 'failure']) };
}

export class Drive {
  /** The operator's access, without faults. */
  readonly disk: SimulatedDisk;
  readonly #run: Run;
  readonly #name: string;
  readonly #unsynced = new Set<string>();

  constructor(run: Run, name: string) {
    this.#run = run;
    this.#name = name;
    this.disk = run.world.disk(name);
    this.wipe();
  }

  /** The paths whose creation, renaming or removal is not durable, apart from temporary files. */
  get unsynced(): string[] {
    return [...this.#unsynced].filter((path) => !path.endsWith('.part'));
  }

  wipe(): void {
    this.disk.wipe();
    this.disk.free();
    this.#unsynced.clear();
  }

  losePower(): void {
    this.#run.world.kill(this.#name, { powerLoss: true });
    this.#unsynced.clear();
  }

  read(path: string): Promise<string | undefined> {
    return readText(this.disk, path);
  }

  /** Durably writes a file, or removes a path. */
  async put(path: string, content: string | Uint8Array | undefined): Promise<void> {
    await this.disk.makeDirectory(posix.dirname(path));
    await (content === undefined ? this.disk.remove(path) : this.disk.writeFile(path, content));
    await this.disk.syncDirectory(posix.dirname(path));
    this.#forget((each) => each.startsWith(`${path}/`) || posix.dirname(each) === posix.dirname(path));
  }

  /** Returns the disk as a process sees it. */
  viewOf(user: DiskUser): Disk {
    const call = async (method: Method, first: string | { readonly path: string }, second: unknown) => {
      const path = this.disk.resolve(typeof first === 'string' ? first : first.path);
      if (user.isDead) return await never();
      user.onDisk?.(method, path, second ?? first);
      if (user.fault?.method === method && user.fault.skips-- === 0) await this.#inject(user, user.fault);
      if (method === 'remove' && !(await this.disk.exists(path))) return user.isDead ? await never() : undefined;
      try {
        const result: unknown = await Reflect.apply(this.disk[method], this.disk, [first, second]);
        this.#track(method, path, second);
        return held(user, method, path, result);
      } finally {
        if (user.isDead) await never();
      }
    };
    return new Proxy(this.disk, {
      get: (disk, method: Method | 'resolve') =>
        method === 'resolve' ? disk.resolve : (first: string, second: unknown) => call(method, first, second),
    });
  }

  #inject(user: DiskUser, { kind }: DiskFault): Promise<never> {
    user.fault = undefined;
    if (kind === 'failure') throw new TroupeError('TROUPE_STORAGE_FAILED', 'The simulated disk has failed.');
    if (kind !== 'hang') void user.kill(kind === 'power loss');
    return never();
  }

  #track(method: Method, path: string, target: unknown): void {
    if (method === 'remove' || method === 'rename') this.#forget((each) => each.startsWith(`${path}/`));
    if (method === 'remove' || method === 'rename' || method === 'writeFile') this.#unsynced.add(path);
    if (method === 'rename') this.#unsynced.add(this.disk.resolve(target as string));
    if (method === 'syncDirectory') this.#forget((each) => posix.dirname(each) === path);
    if (method === 'openVolume' || method === 'openTable') this.#unsynced.delete(path);
  }

  #forget(matches: (path: string) => boolean): void {
    for (const path of this.#unsynced) if (matches(path)) this.#unsynced.delete(path);
  }
}

/** Records a lock, a volume or a table until the process releases it. */
function held(user: DiskUser, method: Method, path: string, result: unknown): unknown {
  if (method === 'lock') return user.hold(`lock ${path}`, result as () => void);
  if (method !== 'openVolume' && method !== 'openTable') return result;
  const store = result as { close(): Promise<void> };
  const [close, release] = [store.close.bind(store), user.hold(`store ${path}`)];
  return Object.assign(store, { close: () => close().finally(release) });
}
