/** One workflow with its client. It compares all that the reference predicts with all that is observed, and their times. */
import { isDeepStrictEqual } from 'node:util';
import type { System } from '@troupe/actors';
import { isTroupeError } from '@troupe/protocol';
import type { SimulatedProcess } from '@troupe/sim';
import type { AnyWorkflow, Workflows } from '@troupe/workflow';
import type { Run } from '../model/run.ts';
import { Client } from './client.ts';
import { Generator, type Theme } from './generator.ts';
import { defineInterpreter, errorText } from './interpreter.ts';
import type { Deployment } from './program.ts';
import { Ambiguity, ambiguousIf } from './reference/event-queue.ts';
import { preflight } from './reference/progress.ts';
import { type Observation, ReferenceWorkflow } from './reference/workflow.ts';
import { predictStored, type StoredRuns } from './stored-runs.ts';

const CLOSED = 'TROUPE_SERVICE_CLOSED';

export class Timeline {
  readonly name: string;
  readonly theme: Theme;
  /** The time from which the outcome is ambiguous. */
  horizon: number = Infinity;
  readonly #run: Run;
  readonly #process: SimulatedProcess<Run>;
  readonly #generator: Generator;
  readonly #reference: ReferenceWorkflow;
  readonly #client: Client;
  readonly #starts = new Map<string, number>();
  readonly #observations: Observation[] = [];

  constructor(process: SimulatedProcess<Run>, theme: Theme) {
    const run = (this.#run = process.observed);
    this.name = `${theme}-${run.nextId()}`;
    this.theme = theme;
    this.#process = process;
    this.#generator = new Generator(run, theme);
    this.#reference = new ReferenceWorkflow(this.name, this.#generator.programs);
    this.#client = new Client(run, this.#reference, this.#generator);
  }

  record(subject: string, value: unknown): void {
    this.#observations.push([this.#process.now(), subject, value]);
  }

  /** Returns the workflow's code in a deployment, after the check that precedes it. */
  async deploy(deployment: Deployment, system: System, stored: StoredRuns): Promise<AnyWorkflow> {
    const settings = this.#generator.settings();
    const reference = Object.assign(this.#reference, { deployment, settings });
    const { name, programs, runs, queue } = reference;
    const environment = {
      name,
      programs,
      starts: this.#starts,
      record: this.record.bind(this),
      sleep: this.#process.sleep,
    };
    const workflow = defineInterpreter(environment, deployment, settings);
    queue.now = this.#process.now();
    this.#predict(() => {
      for (const run of runs.values()) if (!run.ended) reference.record(`preflight of ${run.id}`, preflight(run));
    });
    for await (const [subject, value] of stored.preflight(system, workflow)) this.record(subject, value);
    return workflow;
  }

  /** Draws the calls until the service stops at `end`, and performs them. */
  async use(workflows: Workflows, end: number): Promise<void> {
    const { now, sleep } = this.#process;
    this.#predict(() => this.#plan(now(), end));
    const service = { workflows, sleep, onValue: this.#onValue.bind(this) };
    for (const { at, subject, perform } of this.#client.calls.splice(0)) {
      if (at > now()) await sleep(at - now());
      void perform(service)
        .catch(rejectionText)
        .then((value) => this.record(subject, value));
      this.#run.world.completed();
    }
  }

  /** Call it after the service has stopped. */
  async verify(stored: StoredRuns): Promise<void> {
    const { name, predictions, queue } = this.#reference;
    if (this.horizon === Infinity)
      for await (const each of stored.read(name)) this.#observations.push([queue.now, ...each]);
    const [actual = [], expected = []] = [this.#observations, predictions].map((all) =>
      all
        .splice(0)
        .filter(([at]) => at < this.horizon)
        .sort(([a, first], [b, second]) => a - b || Number(first > second) - Number(first < second)),
    );
    for (let index = 0; index < Math.max(actual.length, expected.length); index++)
      this.#run.expect(`the next observation of ${name}`, actual[index], expected[index]);
  }

  #plan(start: number, end: number): void {
    const [reference, client] = [this.#reference, this.#client];
    const { queue } = reference;
    const poll = (): void => client.poll();
    const pause = (): number => 5 + this.#run.choose('pause', 350);
    queue.now = start;
    for (let at = start + pause(); at < end; at += pause()) {
      if (queue.runUntil(at, poll)) continue;
      queue.at(at, () => client.act());
    }
    ambiguousIf(queue.runUntil(end, poll), 'the service stops during an event');
    client.poll(CLOSED);
    for (const run of reference.runs.values()) run.onStop();
    predictStored(reference);
  }

  #predict(work: () => void): void {
    try {
      if (this.horizon === Infinity) work();
    } catch (error) {
      if (!(error instanceof Ambiguity)) throw error;
      this.horizon = this.#reference.queue.now;
    }
  }

  /** A stream may skip the states within one instant, so only the last one counts. It must not repeat a state. */
  #onValue(subject: string, value: unknown): void {
    const all = this.#observations;
    const [last, previous] = all.filter((each) => each[1] === subject).reverse();
    const replaces = last?.[0] === this.#process.now() && !isDeepStrictEqual(last[2], value);
    if (replaces) all.splice(all.indexOf(last), 1);
    if (!replaces || !isDeepStrictEqual(previous?.[2], value)) this.record(subject, value);
  }
}

function rejectionText(error: unknown): string {
  const id = isTroupeError(error) && error.kind === 'outcome-unknown' && error.code !== CLOSED && error.data['id'];
  return errorText(error) + (id ? ` with ${id}` : '');
}
