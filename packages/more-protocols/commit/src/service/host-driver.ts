/** Runs a core on a `ClientHost`. Unlike `defineCore`, the caller supplies the transport and the layer below. */
import { type Core, CoreDriver, type CoreShape, type DriverHost, type Ticks } from '@troupe/protocol';
import type { Cancel, ClientHost } from '@troupe/service-kit';

const unused = (): void => {};

export class HostDriver<S extends CoreShape> {
  readonly #host: ClientHost;
  readonly #driver: CoreDriver<S>;
  readonly #timers = new Map<number, Cancel>();
  #isStopped = false;

  constructor(
    host: ClientHost,
    core: Core<S>,
    options: S['Options'],
    effects: Partial<DriverHost<S>> & Pick<DriverHost<S>, 'send' | 'reply' | 'indicate'>,
    durable?: S['Durable'],
  ) {
    this.#host = host;
    const all: DriverHost<S> = {
      persist: unused,
      apply: unused,
      request: unused,
      choose: (label, n) => host.choose(label, n),
      setTimer: (ticket, delay) => {
        const fire = (): void => {
          this.#timers.delete(ticket);
          this.step((driver, now) => driver.timeout(now, ticket));
        };
        this.#timers.set(ticket, host.after(delay, fire));
      },
      cancelTimer: (ticket) => {
        this.#timers.get(ticket)?.();
        this.#timers.delete(ticket);
      },
      ...effects,
    };
    this.#driver = new CoreDriver(core, options, all, durable);
  }

  get state(): S['State'] {
    return this.#driver.state;
  }

  /** Delivers an event, unless the core has stopped. */
  step(deliver: (driver: CoreDriver<S>, now: Ticks) => unknown): void {
    if (!this.#isStopped && !this.#host.isEnded) deliver(this.#driver, Math.floor(this.#host.now()) as Ticks);
  }

  stop(): void {
    this.#isStopped = true;
    for (const cancel of this.#timers.values()) cancel();
  }
}
