/**
 * Loads a storage, retrying with exponential backoff.
 *
 * A storage that is in use may belong to a thread that is just exiting, so it is retried for a minute. After that, its
 * holder is assumed to be alive. A full disk is retried indefinitely, so that freeing space is enough to recover.
 */
import { type CoreShape, isTroupeError, TroupeError } from '@troupe/protocol';
import { nextPause } from '@troupe/protocol/internal';
import type { Context } from '../api/context.ts';
import { Flag } from '../cell/cell.ts';
import { Signal } from '../definition/actor-type.ts';
import type { Timer } from '../kernel/timers.ts';
import type { CoreStorage } from './core-storage.ts';

/** The delays between attempts. @units milliseconds */
const PAUSE = { min: 100, max: 5_000 } as const;
/** How long to retry a storage that is in use. @units milliseconds */
const IN_USE_TIMEOUT = 60_000;

/** Callbacks that each run in a step of the actor. */
interface Loading<S extends CoreShape> {
  /** Called once, after the first failed attempt that will be retried. */
  onRetry(failure: unknown): void;
  loaded(durable: S['Durable'] | undefined): void;
  failed(failure: unknown): void;
}

/** Resolves after the first attempt. */
export async function loadStorage<S extends CoreShape>(
  ctx: Context,
  storage: CoreStorage<S>,
  listener: Loading<S>,
): Promise<void> {
  const { cell } = ctx;
  const { timers } = cell.kernel;
  let usedSince = ctx.now();
  let timer: Timer | undefined;
  ctx.whenOver(() => timers.cancel(timer));

  const attempt = async (pause: number): Promise<() => void> => {
    try {
      const durable = await storage.load();
      return () => listener.loaded(durable);
    } catch (error) {
      if (storage.isFull?.(error) === true) usedSince = ctx.now();
      else if (storage.isInUse?.(error) !== true) return () => listener.failed(error);
      if (ctx.now() - usedSince >= IN_USE_TIMEOUT) return () => listener.failed(stillInUse(error));
      return () => {
        if (timer === undefined) listener.onRetry(error);
        timer = timers.after(pause, () => void attempt(nextPause(PAUSE, pause)).then(later, failLater));
      };
    }
  };
  const later = (step: () => void): void => {
    if (ctx.revoked || (cell.flags & (Flag.Failed | Flag.Stopped)) !== 0) return;
    cell.signalBehind(Signal.Step, () => {
      if (!ctx.revoked) step();
    });
  };
  // If `isFull` or `isInUse` throws, the actor fails, as it does on the first attempt.
  const failLater = (error: unknown): void =>
    later(() => {
      throw error;
    });
  (await attempt(PAUSE.min))();
}

function stillInUse(error: unknown): unknown {
  if (!isTroupeError(error)) return error;
  const message = `${error.message} Gave up after ${IN_USE_TIMEOUT / 1_000} s. This member does not participate until it is restarted.`;
  return new TroupeError(error.code, message, { data: error.data, cause: error });
}
