/**
 * One call from a client into a process. The request and the reply each take a few ticks, so a process can exit before
 * the request arrives, while it runs, or after it has replied.
 */
import { inspect } from 'node:util';
import type { NodeId } from '@troupe/protocol';
import { PlannedEvent } from '../actors/nodes/cluster.ts';
import type { SimHost } from '../actors/nodes/sim-host.ts';
import type { Origin } from '../choices/chooser.ts';
import { DELAY } from '../choices/priority-chooser.ts';
import { simError } from '../errors.ts';
import { countIn, errorText } from '../evidence.ts';
import type { EventDescription } from '../trace.ts';
import type { Incarnation } from './incarnation.ts';
import type { ProcessCallOptions } from './process-simulation.ts';
import { exitText, type SimProcess } from './sim-process.ts';

/** A request or a reply takes 1 tick plus less than this many. */
const DELAY_MAX = 3;
/** The maximum length of a request or a result in a trace, in characters. */
const TEXT_MAX = 100;

type ProcessRequest = (offered: never) => unknown;

/** Calls into a process. The promise settles in an event of `caller`. */
export function callProcess(
  caller: SimHost,
  process: SimProcess,
  request: ProcessRequest,
  options: ProcessCallOptions,
): Promise<unknown> {
  const { evidence } = process.environment;
  evidence.attempts++;
  return new Promise((resolve, reject) => {
    const succeed = (value: unknown): void => {
      evidence.succeeded++;
      resolve(value);
    };
    const fail = (error: unknown): void => {
      countIn(evidence.failed, String(Object(error).code ?? errorText(error)));
      reject(error);
    };
    new ClientCall(caller, process, request, options, succeed, fail).begin();
  });
}

/** Calls `fetch` as a client action, which the shrinker may remove. */
export function fetchAsClient(caller: SimHost, input: string | URL | Request, init?: RequestInit): Promise<Response> {
  return new Promise((resolve, reject) => {
    const { world } = caller;
    const skipped = caller.cluster.plan(caller, world.now + 1, 'fetch is skipped', () => {
      const cause = Object.assign(new Error('Shrinking removed the request.'), { code: 'ECONNREFUSED' });
      reject(new TypeError('fetch failed', { cause }));
    });
    const depart = (): void => {
      skipped.isCancelled = true;
      resolve(fetch(input, init));
    };
    world.at(world.now, new Departure(caller, 'fetch', depart));
  });
}

/** The departure of a request. The shrinker may skip it. */
class Departure extends PlannedEvent {
  override get origin(): Origin {
    return 'client';
  }
}

/** The arrival of a request or a reply. Its label does not depend on its content. */
export class Arrival extends PlannedEvent {
  text = '';

  override describe(): EventDescription {
    return { ...super.describe(), text: this.text };
  }
}

class ClientCall {
  private readonly caller: SimHost;
  private readonly process: SimProcess;
  private readonly request: ProcessRequest;
  private readonly options: ProcessCallOptions;
  private readonly resolve: (value: unknown) => void;
  private readonly reject: (error: unknown) => void;
  /** The event that fails the call if no reply comes first. */
  private failure: PlannedEvent | undefined = undefined;

  constructor(
    caller: SimHost,
    process: SimProcess,
    request: ProcessRequest,
    options: ProcessCallOptions,
    resolve: (value: unknown) => void,
    reject: (error: unknown) => void,
  ) {
    this.caller = caller;
    this.process = process;
    this.request = request;
    this.options = options;
    this.resolve = resolve;
    this.reject = reject;
  }

  begin(): void {
    const { caller, process } = this;
    caller.world.at(caller.world.now, new Departure(caller, `call ${process.name}`, () => this.depart()));
    const skipped = (): void => this.reject(this.notDelivered('shrinking removed the call'));
    this.failure = caller.cluster.plan(caller, caller.world.now + 1, `call ${process.name} is skipped`, skipped);
  }

  private depart(): void {
    const { caller, process } = this;
    const { current, status, lastExit } = process;
    if (current?.offered === undefined) {
      const why = status === 'down' && lastExit !== undefined ? ` (${exitText(lastExit)})` : '';
      this.failAfter(1, () => this.notDelivered(`the process is ${status}${why}`));
      return;
    }
    const { timeout = Number.POSITIVE_INFINITY, label } = this.options;
    this.failAfter(timeout, () => this.outcomeUnknown(`it did not answer within ${timeout} ticks`));
    let isDelivered = false;
    const onExit = (): void =>
      this.failAfter(1, () =>
        isDelivered ? this.outcomeUnknown('it exited during the call') : this.notDelivered('the process exited first'),
      );
    current.exitListeners.add(onExit);
    this.send(
      caller,
      current.main,
      'call',
      () => label ?? String(this.request),
      () => {
        isDelivered = true;
        this.serve(current, onExit);
      },
    );
  }

  private serve(incarnation: Incarnation, onExit: () => void): void {
    const reply = (settle: (result: unknown) => void) => (result: unknown) => {
      incarnation.exitListeners.delete(onExit);
      this.send(
        incarnation.main,
        this.caller,
        'reply',
        () => (result instanceof Error ? String(result) : inspect(result, { depth: 2 })),
        () => {
          this.cancelFailure();
          settle(result);
        },
      );
    };
    incarnation.run(() => this.request(incarnation.offered?.value as never), reply(this.resolve), reply(this.reject));
  }

  private send(from: SimHost, to: SimHost, kind: string, text: () => string, arrive: () => void): void {
    const { world } = from;
    const event = new Arrival(to, `${kind} from ${from.label}`, arrive);
    if (world.tracer !== undefined) {
      event.text = text().replace(/\s+/g, ' ').slice(0, TEXT_MAX);
      event.received = world.tracer.send(to.label as NodeId, event.text, 'sent');
    }
    world.at(world.now + 1 + world.choose(`${DELAY}${kind} ${this.process.name}`, DELAY_MAX), event);
  }

  /** Replaces the pending failure. */
  private failAfter(ticks: number, error: () => Error): void {
    this.cancelFailure();
    if (ticks === Number.POSITIVE_INFINITY) return;
    const { caller } = this;
    this.failure = caller.cluster.plan(caller, caller.world.now + ticks, `call ${this.process.name} fails`, () => {
      const made = error();
      caller.world.tracer?.tell(made.message);
      this.reject(made);
    });
  }

  private cancelFailure(): void {
    if (this.failure !== undefined) this.failure.isCancelled = true;
  }

  private notDelivered(why: string): Error {
    const { name } = this.process;
    const details = { data: { process: name } };
    return simError('TROUPE_SIM_NOT_DELIVERED', `The call to '${name}' was not delivered: ${why}.`, details);
  }

  private outcomeUnknown(why: string): Error {
    const { name } = this.process;
    const details = { data: { process: name } };
    return simError('TROUPE_SIM_OUTCOME_UNKNOWN', `The outcome of the call to '${name}' is unknown: ${why}.`, details);
  }
}
