/** The services that a kernel needs, implemented on Node.js for any thread. */

// Imported because the `performance` global is a getter, which is slower.
import { performance } from 'node:perf_hooks';
// Imported because the fake timers of test runners replace the globals.
import { clearTimeout, setImmediate, setTimeout } from 'node:timers';
import {
  type Alarm,
  asyncScope,
  type Choose,
  type ComputePool,
  type Host,
  type Logger,
  type Milliseconds,
  type Transport,
  uniform,
} from '@troupe/actors';
import { nodeInspector } from '@troupe/actors/internal';
import { soon } from '../runtime/soon.ts';
import { safeLogger } from './log.ts';
import { collectGarbage, memoryGauge } from './memory-gauge.ts';
import { loadModule } from './node-thread.ts';

/** A kernel's `Host` on Node.js. */
export interface NodeHost extends Host {
  /** Sets whether the kernel's timers keep the process alive. */
  setRef(isRef: boolean): void;
}

const { nextTick } = process;
const { timeOrigin, nodeTiming } = performance;

/**
 * Adds `timeOrigin` so that the clocks of all threads agree. `nodeTiming.duration` is the same as `performance.now()`,
 * but faster because it skips the receiver check.
 */
const now = (): Milliseconds => timeOrigin + nodeTiming.duration;

/**
 * Creates the host that gives a kernel its clock, scheduling, randomness, async context and module loading.
 *
 * @param transport Carries frames to other nodes.
 * @param compute Runs compute tasks, if this node owns the pool.
 */
export function nodeHost(transport: Transport, log: Logger, compute?: ComputePool): NodeHost {
  const alarms = new Set<NodeAlarm>();
  return {
    clock: { now, wall: () => Date.now() },
    turns: {
      soon,
      later: (run) => {
        setImmediate(run);
      },
      whenDrained: nextTick,
    },
    choose: entropy(),
    scope: asyncScope(),
    inspector: nodeInspector(),
    log: safeLogger(log),
    transport,
    memory: memoryGauge(),
    collectGarbage,
    alarm: (ring) => {
      const alarm = new NodeAlarm(ring);
      alarms.add(alarm);
      return alarm;
    },
    ...(compute === undefined ? {} : { compute }),
    dropped: new FinalizationRegistry((held) => held.drop()),
    load: loadModule,
    setRef: (isRef) => {
      for (const alarm of alarms) alarm.setRef(isRef);
    },
  };
}

/** The longest delay that `setTimeout` supports. Longer delays are split into several timeouts. */
const DELAY_MAX = 2 ** 31 - 1;

class NodeAlarm implements Alarm {
  private readonly ring: () => void;
  private timeout: NodeJS.Timeout | undefined = undefined;
  private isRef = true;

  constructor(ring: () => void) {
    this.ring = ring;
  }

  set(at: number): void {
    clearTimeout(this.timeout);
    const delay = at - now();
    this.timeout = setTimeout(this.ring, Math.min(Math.max(0, Math.ceil(delay)), DELAY_MAX));
    if (!this.isRef) this.timeout.unref();
  }

  clear(): void {
    clearTimeout(this.timeout);
    this.timeout = undefined;
  }

  setRef(isRef: boolean): void {
    this.isRef = isRef;
    if (isRef) this.timeout?.ref();
    else this.timeout?.unref();
  }
}

/**
 * Returns a source of cryptographic randomness, fetched 1,024 words at a time. `node:crypto` loads lazily for faster
 * startup.
 */
function entropy(): Choose {
  const pool = new Uint32Array(1_024);
  let at = pool.length;
  return uniform(() => {
    if (at === pool.length) {
      process.getBuiltinModule('node:crypto').randomFillSync(pool);
      at = 0;
    }
    return pool[at++] as number;
  });
}
