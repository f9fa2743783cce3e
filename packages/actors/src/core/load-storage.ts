/**
 * Loads a storage that somebody else may still have: the thread of an earlier life, which is just ending, or another process. It is
 * tried again at growing intervals. Whoever has it for longer than that lives, and uses it. One whose disk is full is tried again
 * until there is room: whoever makes some need not know who waits for it.
 */
import { type CoreShape, isTroupeError, TroupeError } from '@troupe/protocol';
import { Signal } from '../actor-type.ts';
import { Flag } from '../cell.ts';
import type { Context } from '../context.ts';
import type { Timer } from '../timers.ts';
import type { CoreStorage } from './core-storage.ts';

/** Between two tries: it doubles up to the other. @units milliseconds */
const PAUSE_MIN = 100;
const PAUSE_MAX = 5_000;
/** @units milliseconds */
const PATIENCE = 60_000;

/** Each is called in a step of the actor. */
interface Loading<S extends CoreShape> {
  /** Once, at the first try that is to be repeated. */
  waits(failure: unknown): void;
  loaded(durable: S['Durable'] | undefined): void;
  failed(failure: unknown): void;
}

/** Resolves after the first try. */
export async function loadStorage<S extends CoreShape>(
  ctx: Context,
  storage: CoreStorage<S>,
  told: Loading<S>,
): Promise<void> {
  const { cell } = ctx;
  const { timers } = cell.kernel;
  let usedSince = ctx.now();
  let timer: Timer | undefined;
  ctx.whenOver(() => timers.cancel(timer));

  const attempt = async (pause: number): Promise<() => void> => {
    try {
      const durable = await storage.load();
      return () => told.loaded(durable);
    } catch (error) {
      if (storage.isFull?.(error) === true) usedSince = ctx.now();
      else if (storage.isInUse?.(error) !== true) return () => told.failed(error);
      if (ctx.now() - usedSince >= PATIENCE) return () => told.failed(stillInUse(error));
      return () => {
        if (timer === undefined) told.waits(error);
        timer = timers.after(pause, () => void attempt(Math.min(2 * pause, PAUSE_MAX)).then(later, failLater));
      };
    }
  };
  const later = (step: () => void): void => {
    if (ctx.revoked || (cell.flags & (Flag.Failed | Flag.Stopped)) !== 0) return;
    cell.signalBehind(Signal.Step, () => {
      if (!ctx.revoked) step();
    });
  };
  // What a storage throws when asked about its error fails the actor, as at the first try.
  const failLater = (error: unknown): void =>
    later(() => {
      throw error;
    });
  (await attempt(PAUSE_MIN))();
}

function stillInUse(error: unknown): unknown {
  if (!isTroupeError(error)) return error;
  const message = `${error.message} It was tried for ${PATIENCE / 1_000} s: this member takes no part until it is started again.`;
  return new TroupeError(error.code, message, { data: error.data, cause: error });
}
