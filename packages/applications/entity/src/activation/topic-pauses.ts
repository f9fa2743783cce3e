/**
 * Backpressure from topics for one node's entities. A plain tell has no caller that could retry it, so its handler may
 * publish into a full buffer. Its entity then starts no further tell until that buffer has drained.
 *
 * The subscriber may be waiting for such an entity. While tells wait, a probe therefore follows the subscriber's waits,
 * through actors, entities and other pauses. If it returns, the buffer has no limit on this node until it has drained.
 *
 * A stop would lose the tells that wait, so it ends the pauses.
 */

import { actorError, type Topic } from '@troupe/actors';
import { type BareKernel, type Bottleneck, Topics } from '@troupe/actors/host';
import { nextPause } from '@troupe/protocol/internal';
import { Caller } from '@troupe/service-kit/internal';
import type { OutputGate } from '../delivery/output-gate.ts';
import { EntityWaits } from '../routing/entity-waits.ts';
import type { Awaited } from '../routing/protocol.ts';
import type { Activation } from './activation.ts';

/** Tells pause at this share of a buffer, so that they do not make the asks between them fail. */
const TELLS_SHARE = 0.75;
/** The delay between probes, in milliseconds. It doubles while tells wait. */
const DELAY = { min: 100, max: 1_000 } as const;
/** A drain waits this many milliseconds for one buffer. */
const DRAIN_WAIT = 2_000;
/** What a stopping node may publish into full buffers. Further tells are applied, but their payloads are dropped. */
const STOP_BYTES_MAX = 2 ** 27;

/** The wait for one buffer. */
interface Pause {
  readonly bottleneck: Bottleneck;
  /** Identifies it in the whole cluster. */
  readonly token: string;
  readonly since: number;
  /** The ids of the entities that have exceeded the limit. They stay paused if they are passivated. */
  readonly entities: Set<string>;
  /** Those of them that have a tell waiting. */
  readonly waiting: Set<Activation>;
  /** The probes of other pauses that it has forwarded since its last check. */
  readonly forwarded: Set<string>;
  endedBy: 'cycle' | 'stop' | undefined;
}

interface Stop {
  readonly since: number;
  /** When all pauses end. */
  readonly until: number;
  /** The size of the payloads that have exceeded a limit because of it. */
  bytes: number;
  /** The topics that have lost a payload. */
  readonly dropped: Set<string>;
}

export class TopicPauses {
  private readonly kernel: BareKernel;
  private readonly pauses = new Map<Bottleneck, Pause>();
  private stop: Stop | undefined = undefined;

  constructor(kernel: BareKernel) {
    this.kernel = kernel;
  }

  /** Implements `ctx.publish`. @throws TROUPE_VALUE_REFUSED, or TROUPE_MAILBOX_FULL unless the code handles a plain tell */
  publish<T>(gate: OutputGate<Activation>, topic: Topic<T>, payload: T): void {
    const { kernel } = this;
    const stop = this.admit(gate, topic) ? this.stop : undefined;
    if (stop !== undefined && stop.bytes >= STOP_BYTES_MAX) {
      const text = 'dropping what entities publish, because a subscriber is too far behind during a stop';
      if (!stop.dropped.has(topic.name)) gate.activation.log.warn({ topic: topic.name }, text);
      return void stop.dropped.add(topic.name);
    }
    // An entity can be on any node, so the first copy removes the marks of `share`.
    const { bytes, publish } = kernel.use(Topics).prepare(topic, kernel.copy(payload, 'payload'));
    if (stop !== undefined) stop.bytes += bytes;
    gate.publishedBytes += bytes;
    gate.send(() => Caller.outside(publish));
  }

  /** Returns whether an entity's next tell must wait. If so, the entity is resumed later. */
  holds(activation: Activation): boolean {
    if (this.pauses.size === 0) return false;
    const pause = this.pauses.values().find(({ entities }) => entities.has(activation.id));
    if (pause?.waiting.size === 0) this.checkLater(pause, DELAY.min);
    pause?.waiting.add(activation);
    return pause !== undefined;
  }

  /** Handles a probe from code that waits for an entity. `path[0]` identifies the probe. */
  onProbe(activation: Activation, path: readonly string[], awaited: Awaited): void {
    const { type, state, awaiting, contents, phase } = activation;
    if (awaited === 'send' && !contents.inbox?.isHolding) return;
    const kind = typeof awaited === 'object' ? awaited.kind : undefined;
    const isQueued = kind === undefined || phase === 'activating' || type.handlers.get(kind)?.mode === 'write';
    for (const running of awaiting) {
      const { gate } = running;
      if ((isQueued ? gate === state.writer : running.kind === kind) && !path.includes(gate.token))
        this.kernel.use(EntityWaits).follow(gate, [...path, gate.token]);
    }
    for (const pause of isQueued ? this.pauses.values() : []) {
      if (!pause.waiting.has(activation)) continue;
      if (path.includes(pause.token)) this.end(pause, 'cycle');
      else if (!pause.forwarded.has(path[0] as string)) this.probe(pause, path);
    }
  }

  /** Ends each pause within `timeout` milliseconds. */
  onStopping(timeout: number): void {
    const now = this.kernel.timers.now();
    const stop = (this.stop = { since: now, until: now + timeout, bytes: 0, dropped: new Set<string>() });
    const endAll = (): void => {
      if (this.stop === stop) for (const pause of this.pauses.values()) this.end(pause, 'stop');
    };
    if (timeout === 0) endAll();
    else if (timeout < DRAIN_WAIT) this.kernel.timers.after(timeout, endAll);
  }

  onStarted(): void {
    this.stop = undefined;
    this.pauses.clear();
  }

  /** Pauses the entity for each full buffer of a topic. Returns whether a stop has ended such a pause. */
  private admit<T>(gate: OutputGate<Activation>, topic: Topic<T>): boolean {
    const { activation } = gate;
    const isTell = gate.isTell && gate.isHolding;
    let exceedsForStop = false;
    for (const { bottleneck, reason } of this.kernel.use(Topics).overflows(topic, isTell ? TELLS_SHARE : 1)) {
      if (this.pauses.get(bottleneck)?.endedBy === 'cycle') continue;
      if (!isTell) {
        const message = `${gate.label} cannot publish on '${topic.name}': ${reason}. No subscriber received the payload. Retry the call after a delay, use tell, or give the subscriber another overflow rule.`;
        const data = { topic: topic.name, type: activation.type.name, key: activation.key };
        throw actorError('TROUPE_MAILBOX_FULL', message, data);
      }
      const pause = this.pauses.get(bottleneck) ?? this.begin(bottleneck, activation);
      if (pause.endedBy === undefined) pause.entities.add(activation.id);
      else exceedsForStop = true;
    }
    return exceedsForStop;
  }

  private begin(bottleneck: Bottleneck, { shard, epoch, surroundings }: Activation): Pause {
    const since = this.kernel.timers.now();
    const pause: Pause = {
      bottleneck,
      token: `${shard}.${epoch}.${surroundings.nextSerial()}`,
      since,
      entities: new Set(),
      waiting: new Set(),
      forwarded: new Set(),
      endedBy: since >= (this.stop?.until ?? Infinity) ? 'stop' : undefined,
    };
    this.pauses.set(bottleneck, pause);
    bottleneck.onClear(() => {
      this.pauses.delete(bottleneck);
      this.end(pause, undefined);
    });
    return pause;
  }

  private end(pause: Pause, cause: Pause['endedBy']): void {
    pause.endedBy ??= cause;
    pause.entities.clear();
    for (const activation of pause.waiting) activation.resume();
    pause.waiting.clear();
  }

  private checkLater(pause: Pause, delay: number): void {
    const { timers, current } = this.kernel;
    const check = (): void => {
      const [{ stop }, now] = [this, timers.now()];
      if (stop !== undefined && now >= Math.min(stop.until, Math.max(stop.since, pause.since) + DRAIN_WAIT))
        this.end(pause, 'stop');
      for (const activation of pause.waiting)
        if (activation.isClosed) pause.waiting.delete(activation);
        else activation.calls.dropCancelled();
      if (pause.waiting.size === 0) return;
      pause.forwarded.clear();
      this.probe(pause, [`${pause.token} at ${now}`]);
      this.checkLater(pause, nextPause(DELAY, delay));
    };
    timers.after(delay, () => current.as(undefined, check));
  }

  private probe(pause: Pause, path: readonly string[]): void {
    pause.forwarded.add(path[0] as string);
    this.kernel.probes.trace(pause.bottleneck, [...path, pause.token]);
  }
}
