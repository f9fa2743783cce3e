/** Predicts the concurrency limits of one workflow. A slot is named after its tenant, or empty for the whole workflow. */
import type { Input } from '../program.ts';
import type { ReferenceRun } from './run.ts';
import type { ReferenceWorkflow } from './workflow.ts';

interface Semaphore {
  held: number;
  readonly waiting: ReferenceRun[];
}

export class ReferenceSlots {
  readonly semaphores: Map<string, Semaphore> = new Map();
  readonly #workflow: ReferenceWorkflow;

  constructor(workflow: ReferenceWorkflow) {
    this.#workflow = workflow;
  }

  /** Returns whether the function may run, and otherwise asks for its slots. */
  admits(run: ReferenceRun): boolean {
    if (run.applied > 0 || run.slots) return true;
    const { tenant } = (run.turns[0] as { input: { input: Input } }).input.input;
    const needed = [tenant, ''].filter((slot) => this.#limitOf(slot) < Infinity);
    if (needed.length === 0) return true;
    if (needed[0] === this.#workflow.settings.invalidTenant) run.park({ code: 'TROUPE_OPTION_INVALID' });
    else run.slots = { needed, held: [] };
    this.#acquireNext(run);
    return false;
  }

  release(slot: string): void {
    this.#update(slot, (semaphore) => semaphore.held--);
  }

  #limitOf(slot: string): number {
    return this.#workflow.settings[slot === '' ? 'limit' : 'limitPerKey'];
  }

  #acquireNext(run: ReferenceRun): void {
    const slot = run.slots?.needed[0];
    if (slot === undefined) return;
    this.#update(slot, ({ waiting, held }) => {
      this.#workflow.queue.access(`order of ${slot}`, held + waiting.length < this.#limitOf(slot) ? 'free' : undefined);
      waiting.push(run);
    });
  }

  #update(slot: string, change: (semaphore: Semaphore) => void): void {
    const { queue } = this.#workflow;
    queue.send(() => {
      const semaphore = this.semaphores.get(slot) ?? { held: 0, waiting: [] };
      const { waiting } = semaphore;
      this.semaphores.set(slot, semaphore);
      change(semaphore);
      for (const run of waiting.splice(0, this.#limitOf(slot) - semaphore.held)) {
        semaphore.held++;
        queue.send(() => this.#grant(run, slot));
      }
    });
  }

  #grant(run: ReferenceRun, slot: string): void {
    this.#workflow.queue.access(run.id);
    if (run.ended) return this.release(slot);
    run.slots?.held.push(...run.slots.needed.splice(0, 1));
    run.change(() => this.#acquireNext(run));
  }
}
