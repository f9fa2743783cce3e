/** Sends commands and reads through a process, and reports their outcomes to the reference. */
import { isTroupeError, type TroupeError } from '@troupe/protocol';
import { isFault, type World } from './application.ts';
import { type Call, commandsOf, firstVersionWith, isRead, MOVING, readsOf } from './bank.ts';
import { type Program, REMOVED } from './programs.ts';

const TIMEOUT = 1_500;

export class Clients {
  readonly #world: World;
  #nextId = 1;

  constructor(world: World) {
    this.#world = world;
  }

  /** Makes random calls, with the handlers of whichever program the process runs. */
  async callWhile(process: string, condition: () => boolean): Promise<void> {
    const world = this.#world;
    while (condition()) {
      const { kind, latest } = world.observed.programs.get(process) as Program;
      const all = world.choose('read', 4) === 3 ? readsOf(latest) : commandsOf(latest);
      const handlers = all.filter((handler) => kind === 'table' || !MOVING.includes(handler));
      await this.call(process, world.pick('handler', handlers));
      await world.sleep(20 + world.choose('pause of a client', 400));
    }
  }

  async untilSuccess(process: string, handler: string): Promise<void> {
    while (!(await this.call(process, handler))) await this.#world.sleep(200);
  }

  /** Resolves with whether the call has succeeded. */
  async call(process: string, handler: string): Promise<boolean> {
    const world = this.#world;
    const { reference, reached } = world.observed;
    const call = { handler, id: this.#nextId++ };
    const oldest = reference.beginRead();
    const begin = world.now;
    const reply = await world
      .call(
        process,
        ({ bank, program: { latest } }) => {
          const hasHandler = [...commandsOf(latest), ...readsOf(latest)].includes(handler);
          return hasHandler ? bank?.send(call, { timeout: TIMEOUT }) : undefined;
        },
        { label: `${handler} ${call.id}` },
      )
      .catch((error: unknown) => this.#onError(call, error));
    if (reply === undefined) return false;
    if (reply === REMOVED && MOVING.includes(handler)) {
      // A handle that cannot learn the group's version gives up at its timeout.
      if (world.now - begin < TIMEOUT / 2) reference.fail(`${handler} ${call.id} has missed its moved handler`);
      reference.onRejected(call);
      return false;
    }
    if (reply === REMOVED) {
      if (isRead(handler)) reference.fail(`${handler} ${call.id} has run before its version`);
      else reference.onRemoved(call);
      reached.add('a removed handler rejects a call');
      return false;
    }
    if (MOVING.includes(handler) && reply.version > 1) reached.add('a moved handler answers');
    if (isRead(handler, reply.version)) reference.onRead(call, reply, oldest);
    else reference.onResult(call, reply);
    world.completed();
    return true;
  }

  #onError(call: Call, error: unknown): typeof REMOVED | undefined {
    const { reference, reached } = this.#world.observed;
    if (isTroupeError(error, 'TROUPE_UNKNOWN_HANDLER')) return REMOVED;
    if (!isFault(error) && !isTroupeError(error, 'TROUPE_VERSION_MISSING')) throw error;
    const { code, kind, data } = error as TroupeError;
    if (code === 'TROUPE_VERSION_NOT_YET' && 'needed' in data && MOVING.includes(call.handler))
      reference.fail(`${call.handler} ${call.id} has missed its moved handler before the switch`);
    if (kind !== 'outcome-unknown' && kind !== 'timeout') reference.onRejected(call);
    if (code === 'TROUPE_VERSION_NOT_YET' && firstVersionWith(call.handler) > reference.version)
      reached.add('a new handler is rejected before the switch');
    return undefined;
  }
}
