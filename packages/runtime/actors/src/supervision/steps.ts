/**
 * A trampoline for shutdown steps. Stopping one actor can stop arbitrarily many nested or linked actors, which would
 * overflow the stack if done recursively. All synchronous steps have run by the time the outermost `run` returns.
 */
export class Steps {
  private waiting: (() => void)[] = [];
  private isRunning = false;

  run(step: () => void): void {
    this.waiting.push(step);
    if (this.isRunning) return;
    this.isRunning = true;
    const errors: unknown[] = [];
    while (this.waiting.length > 0) {
      const steps = this.waiting;
      this.waiting = [];
      for (const next of steps) {
        try {
          next();
        } catch (error) {
          errors.push(error);
        }
      }
    }
    this.isRunning = false;
    // Rethrow the first error only after all steps have run.
    if (errors.length > 0) throw errors[0];
  }
}
