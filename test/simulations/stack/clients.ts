/** The clients of one service. They send operations to random processes until the faults end, and then demand progress. */
import { isTroupeError } from '@troupe/protocol';
import type { ReplicaComparison } from '@troupe/service-kit';
import type { ProcessWorld } from '@troupe/sim';
import { callAndCrash } from '@troupe/sim/internal';
import { HealthWatch } from '../health-reports.ts';
import { CHANGED_MEMBER } from './administration.ts';
import { type Application, UNEXPECTED } from './application.ts';
import type { Run } from './run.ts';
import type { AnyOperations, Client, Result, Workload } from './workload.ts';

export type World = ProcessWorld<Record<string, Application>, Run>;

export const COMPARED = 'replicas are compared';

const CLIENTS = 4;
/** The longest pause between two operations of a client, in ticks. */
const PAUSE_MAX = 60;
const TIMEOUT = 1_000;
/** Long enough for a change of leader, and shorter than the timeout of an ask. */
const PLANNED_TIMEOUT = 4_500;
/** In some runs, the power fails at one of this many replies. */
const REPLIES_PER_CRASH = 80;
/** A hasty call has a timeout or an abort that is shorter than this, so it often ends while a write is in flight. */
const HASTY_MAX = 40;
/** The time for one operation to succeed after the faults have ended. */
const PROGRESS_TICKS = 40_000;
/** The number of calls that must succeed for each client after the faults have ended. */
const CALLS_AFTER_FAULTS = 25;

export class Clients {
  /** A further client, for backups and member changes. */
  readonly operator: Client<AnyOperations>;
  readonly #all: readonly StackClient[];
  readonly #world: World;
  readonly #workload: Workload;

  constructor(world: World, workload: Workload) {
    const ids = { last: 0 };
    this.#all = Array.from({ length: CLIENTS }, (_, id) => new StackClient(world, workload, id, ids));
    this.operator = new StackClient(world, workload, CLIENTS, ids);
    this.#world = world;
    this.#workload = workload;
  }

  /** Performs random operations until the virtual time `end`, or until enough have succeeded after the faults. */
  operate(end = Infinity): Promise<void> {
    const world = this.#world;
    return this.operateWhile(
      (calls) => (calls < CALLS_AFTER_FAULTS || world.observed.draining !== undefined) && world.now < end,
    );
  }

  /** @param continues receives the number of calls of one client that have succeeded after the faults */
  async operateWhile(continues: (calls: number) => boolean, pauseMax = PAUSE_MAX): Promise<void> {
    const world = this.#world;
    const history = world.observed.historyOf(this.#workload);
    const operate = async (client: StackClient): Promise<void> => {
      while (continues(client.callsAfterFaults)) {
        await this.#workload.operate(client, history);
        await world.sleep(1 + world.choose('pause', pauseMax));
      }
    };
    await Promise.all(this.#all.map(operate));
  }

  /** Repeats a backup until it succeeds, and returns its file. */
  async backUp(operation = 'backup'): Promise<string> {
    for (let attempt = 1; ; attempt++) {
      const file = `${this.#workload.name}-${attempt}.backup`;
      if ((await this.operator.call(operation, file)).type === 'ok') return file;
      await this.#world.sleep(100);
    }
  }

  /** Runs the clients to their end, and reads the final state once the operator has finished. */
  async complete(operating?: Promise<void>): Promise<void> {
    await Promise.all([this.operate(), operating]);
    await this.finish();
  }

  /** Reads the final state. The clients must have stopped. */
  async finish(): Promise<void> {
    const { observed, whenUp } = this.#world;
    await Promise.all(observed.processesOf(this.#workload).map(whenUp));
    await this.#workload.finish(this.#all[0] as StackClient, observed.historyOf(this.#workload));
    if (this.#workload.probe !== undefined && !observed.isLocal) await this.#compareReplicas();
  }

  /** Clients read from the leader, so they would not notice a follower whose state differs. */
  async #compareReplicas(): Promise<void> {
    const { observed } = this.#world;
    const result = await (this.#all[0] as StackClient).call('compareReplicas', null);
    if (result.type !== 'ok' || result.value === null) return;
    const groups = result.value as ReplicaComparison[];
    if (groups.length === 0 || groups.some(({ differing }) => differing.length > 0))
      observed.differingReplicas ??= `${this.#workload.name}: ${JSON.stringify(groups)}`;
    if (groups.some(({ matching }) => matching.length > 1)) observed.reached.add(COMPARED);
  }
}

class StackClient implements Client<AnyOperations> {
  readonly id: number;
  readonly processes: readonly string[];
  readonly choose: World['choose'];
  readonly pick: World['pick'];
  readonly sleep: World['sleep'];
  callsAfterFaults = 0;
  readonly #world: World;
  readonly #workload: Workload;
  readonly #ids: { last: number };
  readonly #health: HealthWatch;
  #process = '';
  /** When this client last succeeded, or faults were last seen to be active. */
  #progressAt = 0;

  constructor(world: World, workload: Workload, id: number, ids: { last: number }) {
    this.id = id;
    this.processes = workload.processes;
    this.choose = world.choose;
    this.pick = world.pick;
    this.sleep = world.sleep;
    this.#world = world;
    this.#workload = workload;
    this.#ids = ids;
    this.#health = new HealthWatch(world);
  }

  get now(): number {
    return this.#world.now;
  }

  get isPlanned(): boolean {
    return this.#world.observed.isPlanned;
  }

  get replaced(): string | undefined {
    const { replaced, changesMembers } = this.#world.observed;
    return changesMembers ? CHANGED_MEMBER : replaced;
  }

  nextId(): number {
    return ++this.#ids.last;
  }

  restart(process: string): Promise<void> {
    return this.#world.restart(process);
  }

  async crash(): Promise<void> {
    const { observed, pick, kill, start } = this.#world;
    if (observed.workloads.length > 1 || observed.isPlanned) return;
    const process = pick('crashed process', observed.processesOf(this.#workload));
    kill(process);
    await start(process);
  }

  reach(condition: string): void {
    this.#world.observed.reached.add(`${this.#workload.name}: ${condition}`);
  }

  async call(name: string, argument: unknown, isSameProcess = false): Promise<Result<unknown>> {
    const world = this.#world;
    const result = await this.#send(name, argument, isSameProcess);
    if (result.type === 'ok') world.completed();
    if (result.type === 'ok' && world.isHealed) this.callsAfterFaults++;
    if (result.type === 'ok' || !world.isHealed) this.#progressAt = world.now;
    this.#demandProgress(this.#progressAt, name, argument, result);
    return result;
  }

  async until(name: string, argument: unknown, isAccepted = (_value: unknown) => true): Promise<unknown> {
    for (const since = this.now; ; await this.sleep(200)) {
      const result = await this.#send(name, argument, false);
      if (result.type === 'ok' && isAccepted(result.value)) {
        this.#world.completed();
        this.#progressAt = this.now;
        return result.value;
      }
      this.#demandProgress(since, name, argument, result);
    }
  }

  #demandProgress(since: number, name: string, argument: unknown, result: Result<unknown>): void {
    if (this.now - since <= PROGRESS_TICKS) return;
    const call = `${this.#workload.name} ${name}(${JSON.stringify(argument)}) in '${this.#process}'`;
    this.#world.observed.stalled ??= `after ${PROGRESS_TICKS} ticks, ${call} still gives ${JSON.stringify(result)}`;
  }

  async #send(name: string, argument: unknown, isSameProcess: boolean): Promise<Result<unknown>> {
    const world = this.#world;
    const service = this.#workload.name;
    const processes = world.observed.processesOf(this.#workload);
    const { isPlanned, draining, callsInFlight, crashesOnReply } = world.observed;
    if (!isSameProcess || this.#process === draining) {
      // A load balancer avoids processes that are down, but cannot tell which are paused or cut off.
      const ready = processes.filter(
        (process) => process !== draining && ['up', 'stopping'].includes(world.status(process)),
      );
      this.#process = world.pick('process', ready.length > 0 ? ready : processes);
    }
    const limit = isPlanned ? PLANNED_TIMEOUT : TIMEOUT;
    const haste = world.isHealed ? 0 : world.choose('haste', 24);
    const timeout = haste === 1 ? 1 + world.choose('timeout', HASTY_MAX) : limit;
    const abortAfter = haste === 2 ? world.choose('abort after', HASTY_MAX) : limit + 100;
    const request = { service, name, argument, timeout, abortAfter, isFromActor: this.id === CLIENTS - 1 };
    const options = { timeout: limit + 300, label: `${service} ${name} ${JSON.stringify(argument)}` };
    const process = this.#process;
    const isCrash = crashesOnReply && !world.isHealed && world.choose('crash on reply', REPLIES_PER_CRASH) === 1;
    const victims = isCrash ? world.pick('victims', [[process], processes]) : [];
    callsInFlight.push(process);
    const result = await callAndCrash(world, process, (application) => application.perform(request), {
      ...options,
      victims,
    }).catch((error): Result<never> => {
      const type = isTroupeError(error, 'TROUPE_SIM_NOT_DELIVERED') ? 'fail' : 'info';
      return { type, code: error.code?.startsWith('TROUPE_SIM_') ? error.code : UNEXPECTED, message: error.message };
    });
    callsInFlight.splice(callsInFlight.indexOf(process), 1);
    if (result.type === 'ok') {
      if (request.isFromActor) world.observed.reached.add('an actor uses a service');
      this.#health.onSuccess();
    } else {
      const text = `${options.label} in '${process}': ${result.code}: ${result.message}`;
      const mayFail = [result.code, `${name} ${result.code}`].some((each) =>
        this.#workload.plannedErrors?.includes(each),
      );
      // A call that continues another, such as the renewal of a lock, cannot outlive its process.
      if (draining !== undefined && !isSameProcess && !mayFail) world.observed.failedAsPlanned ??= text;
      await this.#onFailure(process, text, result);
    }
    return result;
  }

  async #onFailure(process: string, text: string, result: Exclude<Result<unknown>, { type: 'ok' }>): Promise<void> {
    const run = this.#world.observed;
    const { reached } = run;
    if (result.code === UNEXPECTED) run.unexpectedError ??= text;
    else if (!result.code.startsWith('TROUPE_SIM_'))
      reached.add(result.type === 'fail' ? 'an error promises no effect' : 'a service reports an unknown outcome');
    await this.#health.onFailure(process, text);
  }
}
