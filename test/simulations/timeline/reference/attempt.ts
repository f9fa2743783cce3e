/** Predicts one attempt of a step or a compensation: its heartbeats, its end, and what follows from that. */
import { type Behaviour, type Call, LIMITS, nextBehaviour, sizeOf, type Work } from '../program.ts';
import { ambiguousIf, type QueuedEvent } from './event-queue.ts';
import { type Failure, failure, REJECTED } from './history.ts';
import type { Pending, ReferenceRun } from './run.ts';

const ERRORS: Partial<Record<Behaviour['outcome'], string>> = {
  error: 'FAILED',
  'large error': 'FAILED',
  rejection: REJECTED,
  'calls flow': 'TROUPE_WORKFLOW_NONDETERMINISTIC',
};

export class ReferenceAttempt {
  readonly #run: ReferenceRun;
  readonly #pending: Pending;
  readonly #call: Call;
  readonly #work: Work;
  readonly #subject: string;
  readonly #behaviour: Behaviour;
  readonly startedAt: number;
  #next: QueuedEvent | undefined;

  constructor(run: ReferenceRun, pending: Pending, call: Call, result: string) {
    const { workflow, id, generation, checkpoints } = run;
    const { kind, name, index, failures } = pending;
    this.#run = run;
    this.#pending = pending;
    this.#call = call;
    this.#work = (kind === 'step' ? call.action : call.undo) as Work;
    this.#subject = `${kind} workflow:${workflow.name}/${id.replaceAll('/', '%2F')}/${name}${generation ? `/${generation}` : ''}`;
    this.#behaviour = nextBehaviour(workflow.starts, this.#subject, this.#work);
    this.startedAt = run.now;
    workflow.record(`start of ${this.#subject}`, { attempt: failures + 1, checkpoint: checkpoints.get(index), result });
    this.#pause(0);
  }

  abort(reason?: Failure): void {
    ambiguousIf([this.startedAt, this.#next?.at].includes(this.#run.now), 'an attempt is aborted as it starts or ends');
    delete this.#next?.action;
    this.#pending.attempt = undefined;
    this.#run.workflow.record(`abort of ${this.#subject}`, { reason: reason?.code, rejectsHeartbeat: true });
  }

  #pause(index: number): void {
    const run = this.#run;
    const { queue } = run.workflow;
    const { ticks = Infinity, heartbeatTimeout = Infinity } = this.#call;
    const { pauses, savesCheckpoints, failsDuringSave } = this.#behaviour;
    const [end, deadline] = [
      run.now + (pauses[index] as number),
      Math.min(this.startedAt + ticks, run.now + heartbeatTimeout),
    ];
    this.#next = queue.at(Math.min(end, deadline), () => {
      this.#next = undefined;
      ambiguousIf(end === deadline, 'an attempt ends at its timeout');
      queue.access(run.id);
      if (end > deadline) return run.change(() => this.#timeOut());
      const isLast = index + 1 === pauses.length;
      if (isLast ? failsDuringSave : savesCheckpoints)
        run.checkpoints.set(this.#pending.index, `${this.#pending.failures + 1}.${index + 1}`);

      if (isLast) run.change(() => this.#end());
      else this.#pause(index + 1);
    });
  }

  #timeOut(): void {
    const error = failure('STEP_TIMEOUT', this.#pending.name);
    this.abort(error);
    this.#fail(error);
  }

  #end(): void {
    const [run, { outcome }] = [this.#run, this.#behaviour];
    const { index, kind, name: step, failures } = this.#pending;
    const [code, value] = [ERRORS[outcome], kind === 'step' ? this.#call.result : undefined];
    this.#pending.attempt = undefined;
    const isWhole = outcome === 'error';
    if (code !== undefined) return this.#fail({ code, step, isWhole });
    if (kind === 'step' && outcome === 'unstorable') return this.#fail({ code: 'TROUPE_VALUE_REFUSED', step }, true);
    if (sizeOf(value) > LIMITS.result) return this.#fail(failure('TOO_LARGE', step), true);
    run.settle({ index, value, attempts: failures + 1 });
  }

  #fail(error: Failure, isUnstorable = false): void {
    const [run, pending] = [this.#run, this.#pending];
    const [isRejected, isMistake] = [error.code === REJECTED, error.code === ERRORS['calls flow']];
    const attempts = isMistake ? pending.failures : ++pending.failures;
    const isFinal = !isMistake && (isRejected || isUnstorable || attempts >= this.#work.attempts);
    if (pending.kind === 'step' && (isFinal || run.ending))
      return run.settle({
        index: pending.index,
        error,
        attempts,
        isUnstorable,
        hasNoEffect: isRejected && pending.starts === 1,
      });
    pending.error = error.code;
    pending.dueAt = run.now;
    if (isFinal || isMistake) run.park(error);
    else pending.dueAt += this.#work.backoff * 2 ** (attempts - 1);
  }
}
