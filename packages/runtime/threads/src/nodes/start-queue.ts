/** Starting a thread involves waiting for files, so several concurrent starts use a CPU core better than one. */
const STARTS_PER_CORE = 4;

/**
 * Limits concurrent thread starts, because each one uses a CPU core for a while and has a timeout. Loading a library
 * for this would delay the first start.
 */
export class StartQueue {
  private free: number;
  private readonly waiting: (() => void)[] = [];

  constructor(cores: number) {
    this.free = STARTS_PER_CORE * Math.max(1, cores);
  }

  /** Calls `start` when few enough starts are in progress, in the order of the calls. */
  async add(start: () => Promise<void> | undefined): Promise<void> {
    await new Promise<void>((resolve) => {
      if (this.free === 0) return void this.waiting.push(resolve);
      this.free--;
      resolve();
    });
    try {
      await start();
    } finally {
      const next = this.waiting.shift();
      if (next === undefined) this.free++;
      else next();
    }
  }
}
