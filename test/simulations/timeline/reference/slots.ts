/** Predicts the concurrency limits of one workflow. A slot is named after its tenant, or empty for the whole workflow. */
import type { Input } from '../program.ts';
import type { ReferenceRun } from './run.ts';
import type { ReferenceWorkflow } from './workflow.ts';

interface Semaphore {
  held: number;
  /** `holders` are the ancestors of the run that hold one of these slots. */
  readonly waiting: { readonly run: ReferenceRun; readonly holders: readonly string[] }[];
  isDeadlocked: boolean;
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
    else if (run.useNewFormat()) run.slots = { needed, held: [] };
    this.#acquireNext(run);
    return false;
  }

  release(slot: string): void {
    this.#update(slot, (semaphore) => semaphore.held--);
  }

  applyLimits(): void {
    for (const [slot, { waiting }] of this.semaphores) if (waiting.length > 0) this.#update(slot, () => {});
  }

  #limitOf(slot: string): number {
    return this.#workflow.settings[slot === '' ? 'limit' : 'limitPerKey'];
  }

  #acquireNext(run: ReferenceRun): void {
    const slot = run.slots?.needed[0];
    if (slot === undefined) return;
    const holders = run.heldAbove.flatMap(([held, id]) => (held === slot ? [id] : []));
    this.#update(slot, ({ waiting, held }) => {
      this.#workflow.queue.access(`order of ${slot}`, held + waiting.length < this.#limitOf(slot) ? 'free' : undefined);
      waiting.push({ run, holders });
    });
  }

  #update(slot: string, change: (semaphore: Semaphore) => void): void {
    const { queue } = this.#workflow;
    queue.send(() => {
      const semaphore = this.semaphores.get(slot) ?? { held: 0, waiting: [], isDeadlocked: false };
      const { waiting } = semaphore;
      this.semaphores.set(slot, semaphore);
      change(semaphore);
      queue.access(`deadlock of ${slot}`, waiting.some(({ holders }) => holders.length > 0) ? undefined : 'none');
      for (const { run } of waiting.splice(0, this.#limitOf(slot) - semaphore.held)) {
        semaphore.held++;
        queue.send(() => this.#grant(run, slot));
      }
      if (semaphore.held === 0) return void this.semaphores.delete(slot);
      const isDeadlocked = new Set(waiting.flatMap(({ holders }) => holders)).size >= semaphore.held;
      if (isDeadlocked && !semaphore.isDeadlocked)
        this.#workflow.record(
          'error about slots',
          'every slot of a concurrency limit is held by a run whose child needs one',
        );
      semaphore.isDeadlocked = isDeadlocked;
    });
  }

  #grant(run: ReferenceRun, slot: string): void {
    this.#workflow.queue.access(run.id);
    if (run.ended) return this.release(slot);
    run.slots?.held.push(...run.slots.needed.splice(0, 1));
    run.change(() => this.#acquireNext(run));
  }
}
