/**
 * Moves Node's timers to virtual time. Node.js creates each timer itself, and the simulator then *adopts* it: the real
 * timer gets an empty callback, and an event of the simulated thread runs the application's. This also covers the
 * timers inside Node.js, such as socket timeouts, and timer functions that a library saved before the run.
 */
import type { PlannedEvent } from '../actors/nodes/cluster.ts';
import { TIMERS } from '../guards/guarded-apis.ts';
import type { AnyFunction } from '../guards/guards.ts';
import type { SimThread } from './sim-thread.ts';
import { allowed, type Call, override, type Patch, type StandIns } from './stand-in.ts';
import type { VirtualNode } from './virtual-node.ts';

/** The longest delay that Node.js accepts. */
const NEVER = 2 ** 31 - 1;

interface RealTimeout extends Pick<NodeJS.Timeout, 'close' | 'hasRef'> {
  readonly _onTimeout: AnyFunction;
  readonly _timerArgs: unknown[] | undefined;
  readonly _idleTimeout: number;
  readonly _repeat: number | null;
}

interface RealImmediate {
  _onImmediate: AnyFunction | null;
  readonly _argv: unknown[] | undefined;
}

const doNothing = (): void => {};

export const TIMER_FUNCTIONS: StandIns = {
  ...allowed('', TIMERS),
  ...allowed('timers.', TIMERS),
  ...allowed('timers/promises.', TIMERS),
  ...allowed('scheduler.', ['wait', 'yield']),
  // Node.js clears the timer when the signal is garbage collected, which would depend on real time.
  'AbortSignal.timeout': ({ node, original }, delay: number) => node.retain(original(delay)),
};

export function timerPatches(): Patch[] {
  // Node.js ignores the call once the real immediate has run, which can be before the simulated one.
  const clear = ({ original }: Call, immediate: RealImmediate | undefined): void => {
    original(immediate);
    if (immediate?._onImmediate === doNothing) immediate._onImmediate = null;
  };
  return [globalThis, process.getBuiltinModule('node:timers')].map((holder) => [holder, 'clearImmediate', clear]);
}

export function adoptTimeout(node: VirtualNode, thread: SimThread, timer: RealTimeout): void {
  const { _onTimeout, _timerArgs = [], _idleTimeout, _repeat } = timer;
  const invoke = thread.invoker();
  const release = thread.hold(timer);
  let event: PlannedEvent | undefined;

  const cancel = (): void => {
    if (event !== undefined) event.isCancelled = true;
    release();
    node.afterRun.delete(expire);
    override(timer, { _onTimeout: null });
    Reflect.deleteProperty(timer, 'refresh');
  };
  /** Leaves the timer as Node.js leaves an expired one. If it is refreshed, it is adopted again. */
  const expire = (): void => {
    timer.close();
    Object.assign(timer, { _onTimeout, _timerArgs, _idleTimeout, _repeat });
  };
  const refresh = (): RealTimeout => {
    if (event !== undefined) event.isCancelled = true;
    event = thread.plan(Math.trunc(_idleTimeout), 'timeout', () => {
      if (_repeat === null) expire();
      else refresh();
      invoke(() => _onTimeout.apply(timer, _timerArgs));
    });
    return timer;
  };

  override(timer, {
    _idleTimeout: NEVER,
    _repeat: null,
    refresh,
    get _onTimeout() {
      return doNothing;
    },
    // Every way to clear a timer assigns null here.
    set _onTimeout(_cleared) {
      cancel();
    },
  });
  node.afterRun.add(expire);
  refresh();
}

export function adoptImmediate(thread: SimThread, immediate: RealImmediate): void {
  const { _onImmediate, _argv = [] } = immediate;
  let isCleared = false;
  override(immediate, {
    get _onImmediate() {
      return doNothing;
    },
    // Between events, the assignment comes from Node.js, which has run the real immediate.
    set _onImmediate(_cleared) {
      isCleared ||= thread.host.cluster.loop.isRunning;
    },
  });
  thread.complete(thread.immediateDelay(), 'immediate', () => isCleared || _onImmediate?.apply(immediate, _argv));
}
