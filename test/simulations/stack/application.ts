/** The code that runs inside each process: it starts the services of the run, and performs the clients' operations. */
import { type Context, defineActor, type System } from '@troupe/actors';
import { nats } from '@troupe/nats';
import { isTroupeError } from '@troupe/protocol';
import type { SimulatedProcess } from '@troupe/sim';
import { type CreateOptions, createSystem } from '@troupe/threads';
import { compareReplicas, isInviting, replaceMember } from './administration.ts';
import type { Run } from './run.ts';
import type { Caller, Result, Settings, Workload } from './workload.ts';
import { ALL_WORKLOADS } from './workloads/index.ts';

/** One operation that a client sends to a process. */
export interface Request {
  readonly service: string;
  readonly name: string;
  readonly argument: unknown;
  readonly timeout: number;
  /** The delay after which the operation's signal aborts. */
  readonly abortAfter: number;
  /** Whether an actor performs the operation, with an attached handle. */
  readonly isFromActor: boolean;
}

/** What a process offers to clients. */
export interface Application extends Pick<System, 'health'> {
  perform(request: Request): Promise<Result<unknown>>;
}

/** The kinds of error that promise that a call had no effect. */
const NO_EFFECT = ['unavailable', 'overloaded', 'timeout', 'not-running', 'cancelled', 'closed'];
/** The codes of other kinds for which a service's guide makes that promise. */
const NO_EFFECT_CODES = ['TROUPE_COMMIT_ABORTED'];

/** The codes with which a start rejects each mistake. */
const REJECTIONS = {
  'an older copy': /GROUP_STORE_OUTDATED/,
  'a wrong volume': /FOREIGN/,
  'another machine': /OTHER_MACHINE|PAXOS_FOREIGN_STORE/,
} as const;

/** The start-up code of every process. */
export async function main(process: SimulatedProcess<Run>): Promise<Application> {
  try {
    return await startServices(process);
  } catch (error) {
    if (!isTroupeError(error)) throw error;
    const { startErrors, rejections, mistake, foreignProcess } = process.observed;
    startErrors.add(error);
    // Two members cannot tell which of them has the wrong volume. The later start fails, and names the other process.
    const namesForeign = error.message.includes(`separately from the stores of ${foreignProcess}, which`);
    if (namesForeign || (mistake?.process === process.name && REJECTIONS[mistake.kind].test(error.code))) {
      rejections.add(error);
      if (mistake !== undefined) mistake.advice = error.message;
    }
    throw error;
  }
}

async function startServices({ name, observed: run, sleep }: SimulatedProcess<Run>): Promise<Application> {
  const { settings } = run;
  const system = await createSystem(systemOptions(run, name));
  const services = new Map<string, Application['perform']>();
  const start = async (workload: Workload): Promise<void> => {
    workload.prepare?.(settings);
    const agent = await system.spawn(Agent, settings, { node: settings.hasWorker ? 'n1' : 'main' });
    if (settings.attachesEarly) agent.tell.attach(workload.name);
    const isOther = run.mistake?.process === name && run.mistake.kind === 'another machine';
    const handle = await workload[isOther ? 'startOtherMachine' : 'start']?.(
      system,
      run.placementOf(workload, name),
      settings,
    );
    services.set(workload.name, (request) =>
      request.isFromActor
        ? // The ask itself makes no promise about effects.
          agent.ask.perform(request).catch((error) => ({ type: 'info', code: error.code, message: error.message }))
        : perform(request, () => handle, { owner: system, settings, sleep }),
    );
  };
  try {
    for (const workload of run.workloads) if (workload.processes.includes(name)) await start(workload);
  } catch (error) {
    // If the system has failed during the start, its error is the cause of the exit.
    const reason = isTroupeError(error, 'TROUPE_STOPPED') ? await system.whenEnded : undefined;
    throw reason?.kind === 'error' ? reason.error : error;
  }
  return {
    perform: (request) => (services.get(request.service) as Application['perform'])(request),
    health: () => system.health(),
  };
}

function systemOptions({ settings: { hasWorker }, threads, clusterTimeouts }: Run, process: string): CreateOptions {
  if (threads !== undefined) return { nodes: hasWorker ? 3 : 'inline' };
  const cluster = nats({ servers: '127.0.0.1:4222', name: 'stack', process, ...clusterTimeouts });
  return { nodes: hasWorker ? ['n1'] : 'inline', cluster };
}

const workloadOf = (service: string): Workload => ALL_WORKLOADS.find(({ name }) => name === service) as Workload;

/** Uses a service as an application's actor does. */
export const Agent = defineActor(import.meta, 'Agent', {
  init: (settings: Settings) => ({ settings }),
  on: {
    /** It may fail, because the service is still starting. */
    attach: ({ settings }, service: string, ctx: Context) =>
      void workloadOf(service)
        .attach(ctx, settings)
        .catch(() => {}),
    perform: ({ settings }, request: Request, ctx: Context) =>
      perform(request, (workload) => workload.attach(ctx, settings), {
        owner: ctx,
        settings,
        sleep: (delay) => ctx.sleep(delay),
      }),
  },
});

/** The code of a result that stands for an error which no valid request should cause. */
export const UNEXPECTED = 'UNEXPECTED';

/** Shared by all signals, because the default reason captures a stack trace for each. */
const ABORTED = new DOMException('This operation was aborted', 'AbortError');

async function perform(
  { service, name, argument, timeout, abortAfter }: Request,
  open: (workload: Workload) => unknown,
  surroundings: Omit<Caller<unknown>, 'handle' | 'options'>,
): Promise<Result<unknown>> {
  const workload = workloadOf(service);
  const operation = Reflect.get({ compareReplicas, isInviting, replaceMember, ...workload.operations }, name) as (
    caller: Caller<unknown>,
    argument: unknown,
  ) => unknown;
  const controller = new AbortController();
  const abort = (): void => controller.abort(ABORTED);
  try {
    const handle = await open(workload);
    surroundings.sleep(abortAfter).then(abort, abort);
    const options = { timeout, signal: controller.signal };
    return { type: 'ok', value: await operation({ ...surroundings, handle, options }, argument) };
  } catch (error) {
    if (!isTroupeError(error) || error.kind === 'invalid')
      return { type: 'info', code: UNEXPECTED, message: String((error as Error | undefined)?.stack ?? error) };
    const { kind, code, message } = error;
    return { type: NO_EFFECT.includes(kind) || NO_EFFECT_CODES.includes(code) ? 'fail' : 'info', code, message };
  }
}
