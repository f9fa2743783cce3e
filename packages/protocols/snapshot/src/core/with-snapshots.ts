/** The `withSnapshots` operator, which adds global snapshots to a core. */
import {
  type AnyShape,
  assert,
  assertOption,
  assertSynchronous,
  type Core,
  type CoreShape,
  clonePlain,
  type Effects,
  type Event,
  labelOf,
  type Name,
  type NodeId,
  PartPort,
  type ScopedName,
  type Ticks,
} from '@troupe/protocol';
import { abort, onEnded, onPart, onPeerRestarted, take } from './initiator.ts';
import { isSnapshotMessage, NODE_LENGTH_MAX, type SnapshotMessage } from './messages.ts';
import { coloursOf, onMarker, onPayload, record } from './recording.ts';
import { partOf, resume } from './restore.ts';
import { RULES, type SnapshotRules } from './rules.ts';
import {
  CORE,
  OWN,
  SNAPSHOT_DEFAULTS,
  type SnapshotOptions,
  type SnapshotState,
  type Step,
  type TakeSnapshot,
  type WithSnapshots,
} from './state.ts';
import { topologyOf } from './topology.ts';

/** Checks at compile time that a core keeps all of its state itself, with no state machine or lower layer. */
export type HasAllState<S extends CoreShape> = [S['Command'] | S['LowerRequest']] extends [never]
  ? unknown
  : { readonly 'the core must not apply commands, and must be stacked on any lower layer that it needs': never };

/**
 * Adds consistent global snapshots to a core without changing its behaviour. Send `{ kind: 'take-global-snapshot' }` as
 * a request to any node at any time. The system keeps running while the snapshot is taken.
 *
 * The snapshot is a state that the system could have been in. It holds each node's state, timers and pending writes,
 * and the messages in flight on every channel. Pass it as the `restore` option to resume from it.
 *
 * Channels must not lose or duplicate messages, and must be FIFO unless `order` is `'any'`. A snapshot is aborted if a
 * node restarts during it. A core that applies commands or uses a lower layer has state elsewhere, and is rejected at
 * compile time.
 *
 * @param rules For tests only.
 * @paper Chandy, Lamport: Distributed snapshots (TOCS 1985); Lai, Yang: On distributed snapshots (IPL 1987)
 */
export function withSnapshots<S extends CoreShape>(
  core: Core<S> & HasAllState<S>,
  rules: SnapshotRules = RULES,
): Core<WithSnapshots<S>> {
  return new SnapshotCore(core as unknown as Core<AnyShape>, rules) as unknown as Core<WithSnapshots<S>>;
}

type Record = WithSnapshots<CoreShape>['Record'];
interface Durable {
  core: unknown;
}

class SnapshotCore implements Core<AnyShape> {
  readonly name: string;
  readonly fold?: (durable: Durable | undefined, record: Record) => Durable;
  readonly #core: Core<AnyShape>;
  readonly #rules: SnapshotRules;
  readonly #port = new RecordingPort();

  constructor(core: Core<AnyShape>, rules: SnapshotRules) {
    this.name = `${core.name} with snapshots`;
    this.#core = core;
    this.#rules = rules;
    if (core.fold === undefined) return;
    this.fold = (durable = { core: undefined }, record) => {
      durable.core = record.kind === 'restored' ? record.durable : core.fold?.(durable.core, record.record);
      return durable;
    };
  }

  /** `defineProtocol` uses it to check and save the handlers' state. */
  get withoutSnapshots(): Core<AnyShape> {
    return this.#core;
  }

  init(options: SnapshotOptions, durable: Durable | undefined): SnapshotState {
    const { self, nodes, channels, order, snapshotTicks, restore } = { ...SNAPSHOT_DEFAULTS, ...options };
    assertOption(
      Number.isSafeInteger(snapshotTicks) && snapshotTicks >= 1,
      'snapshotTicks to be a positive integer',
      snapshotTicks,
    );
    assertOption(order === 'fifo' || order === 'any', "order to be 'fifo' or 'any'", order);
    const tooLong = nodes.find(({ length }) => length > NODE_LENGTH_MAX);
    assertOption(tooLong === undefined, `options.nodes with names of up to ${NODE_LENGTH_MAX} characters`, tooLong);
    const topology = topologyOf(self, nodes, channels);
    const restored =
      durable === undefined && restore !== undefined ? partOf(restore, this.#core.name, self, topology) : null;
    const survived = durable === undefined ? restored?.core.durable : durable.core;
    return {
      topology,
      order,
      snapshotTicks,
      self,
      core: this.#core.init(options, clonePlain(survived)),
      timers: new Map(),
      durable: clonePlain(survived),
      persists: [],
      hasBase: survived === undefined || durable !== undefined,
      held: [],
      failed: new Set(),
      sent: new Map(),
      received: new Map(),
      recordings: new Map(),
      takings: new Map(),
      ended: new Set(),
      incarnation: 0,
      nextNumber: 0,
      isRestarted: false,
      restored,
    };
  }

  step(state: SnapshotState, event: Event<AnyShape>, out: Effects<AnyShape>): void {
    const step: Step = { state, out, now: event.now, rules: this.#rules };
    switch (event.kind) {
      case 'start':
        this.#onStart(step, event);
        break;
      case 'message':
        this.#onMessage(step, event.from, event.message);
        break;
      case 'request':
        if ((event.request as TakeSnapshot | null)?.kind === 'take-global-snapshot') take(step, event.id);
        else this.#stepCore(step, event);
        break;
      case 'timeout':
        this.#onTimeout(step, event.timer as ScopedName, event.now);
        break;
      case 'persisted':
      case 'persist-failed':
        this.#onPersist(step, event);
        break;
      default:
        this.#stepCore(step, event);
        break;
    }
  }

  #onStart(step: Step, event: Event<AnyShape> & { readonly kind: 'start' }): void {
    const { state, out } = step;
    state.isRestarted = event.restarted;
    if (event.restarted) {
      // Avoid the ids of earlier incarnations. Peers would ignore them as finished snapshots.
      state.incarnation = out.choose('incarnation of the ids of snapshots', 2 ** 30);
      for (const node of state.topology.nodes) if (node !== state.self) out.send(node, { kind: 'restarted' });
    }
    const { restored } = state;
    state.restored = null;
    if (!state.hasBase) this.#writeBase(step);
    // After a restart, do not restore again. An earlier incarnation has already resent the in-flight messages.
    if (restored === null || event.restarted) this.#stepCore(step, event);
    else resume(state, restored, this.#port.begin(step));
  }

  /** Persists the restored durable state. It must be the first record, because later records build on it. */
  #writeBase({ state, out }: Step): void {
    out.persist({ scope: OWN, name: 'restored' }, { kind: 'restored', durable: clonePlain(state.durable) });
  }

  #onMessage(step: Step, from: NodeId, message: unknown): void {
    const { state, out } = step;
    if (!isSnapshotMessage(message)) return out.ignore('a malformed message');
    if (!state.topology.nodes.includes(from)) return out.ignore('a message of a stranger');
    switch (message.kind) {
      case 'payload':
        this.#onPayload(step, from, message);
        break;
      case 'marker':
        onMarker(step, from, message.id, message.initiator, message.sent);
        break;
      case 'begin':
        if (!state.recordings.has(step.rules.keyOf(message.id))) record(step, message.id, message.initiator);
        break;
      case 'part':
        onPart(step, from, message.id, message.part, this.#core.name);
        break;
      case 'objection':
        abort(step, message.id, message.reason);
        break;
      case 'ended':
        if (initiatorOf(message.id, state.topology.nodes) === from) onEnded(step, message.id);
        else out.ignore('an end that is not for its sender to say');
        break;
      case 'restarted':
        onPeerRestarted(step);
        break;
    }
  }

  /**
   * On a non-FIFO channel, a message can list a new snapshot. It was sent after that cut, so record before handling it.
   */
  #onPayload(
    step: Step,
    from: NodeId,
    { message, recorded }: SnapshotMessage<unknown> & { readonly kind: 'payload' },
  ): void {
    const { state } = step;
    for (const id of recorded) {
      const initiator = initiatorOf(id, state.topology.nodes);
      if (initiator !== undefined && !state.ended.has(id) && !state.recordings.has(step.rules.keyOf(id)))
        record(step, id, initiator);
    }
    onPayload(step, from, message, recorded);
    this.#stepCore(step, { kind: 'message', now: step.now, from, message });
  }

  #onTimeout(step: Step, { scope, name }: ScopedName, now: Ticks): void {
    const { state } = step;
    if (scope === CORE) {
      state.timers.delete(labelOf(name));
      this.#stepCore(step, { kind: 'timeout', now, timer: name });
    } else {
      abort(step, String(name), 'timed out');
    }
  }

  #onPersist(step: Step, event: Event<AnyShape> & { readonly kind: 'persisted' | 'persist-failed' }): void {
    const { state, out } = step;
    const { scope, name } = event.token as ScopedName;
    if (scope === OWN) {
      if (event.kind === 'persist-failed') return this.#writeBase(step);
      state.hasBase = true;
      const port = this.#port.begin(step);
      for (const { token, record } of state.persists) port.write(token, record);
      return;
    }
    const label = labelOf(name);
    const oldest = state.persists.shift();
    assert(oldest !== undefined && labelOf(oldest.token) === label, 'persists to complete in order', { label });
    const isDurable = event.kind === 'persisted';
    if (isDurable) state.durable = this.#core.fold?.(state.durable, clonePlain(oldest.record));
    const isStillInFlight = state.persists.some(({ token }) => labelOf(token) === label);
    if (!isDurable && !isStillInFlight) state.failed.add(label);
    if (!isStillInFlight) {
      const port = this.#port.begin(step);
      const waited = state.held.filter(({ after }) => labelOf(after) === label);
      state.held = state.held.filter(({ after }) => labelOf(after) !== label);
      for (const { to, message } of waited) {
        if (isDurable) port.transmit(to, message);
        else out.ignore('a send whose persist failed');
      }
    }
    this.#stepCore(step, { ...event, token: name });
  }

  #stepCore(step: Step, event: Event<AnyShape>): void {
    assertSynchronous(this.#core.step(step.state.core, event, this.#port.begin(step)), this.#core.name);
  }
}

/** Extracts the initiator's node id from the start of a snapshot id. */
function initiatorOf(id: string, nodes: readonly NodeId[]): NodeId | undefined {
  return nodes.find((node) => id.startsWith(`${node}/`) && id.slice(node.length + 1).split('/').length === 2);
}

/** Forwards the core's effects and tracks the pending ones, so that a snapshot can include them. */
class RecordingPort extends PartPort {
  #step: Step | undefined;

  begin(step: Step): this {
    this.#step = step;
    return this;
  }

  override send(to: NodeId, message: unknown, after?: Name): void {
    const { state, out } = this.#now;
    if (after === undefined) return this.transmit(to, message);
    const label = labelOf(after);
    if (state.persists.some(({ token }) => labelOf(token) === label)) state.held.push({ to, message, after });
    else if (state.failed.has(label)) out.ignore('a send whose persist failed');
    else this.transmit(to, message);
  }

  transmit(to: NodeId, message: unknown): void {
    const { state, out } = this.#now;
    assert(state.topology.outbound.includes(to), 'a send along one of options.channels', { from: state.self, to });
    state.sent.set(to, (state.sent.get(to) ?? 0) + 1);
    out.send(to, { kind: 'payload', message, recorded: coloursOf(state) });
  }

  override setTimer(timer: Name, delay: Ticks): void {
    const { state, now } = this.#now;
    state.timers.set(labelOf(timer), { timer, at: (now + delay) as Ticks });
    super.setTimer(timer, delay);
  }

  override cancelTimer(timer: Name): void {
    this.#now.state.timers.delete(labelOf(timer));
    super.cancelTimer(timer);
  }

  override persist(token: Name, record: unknown): void {
    const { state } = this.#now;
    state.failed.delete(labelOf(token));
    state.persists.push({ token, record: clonePlain(record) });
    if (state.hasBase) this.write(token, record);
  }

  override forget(token: Name): void {
    this.#now.state.failed.delete(labelOf(token));
    super.forget(token);
  }

  write(token: Name, record: unknown): void {
    super.persist(token, record);
  }

  protected override get out(): Effects<AnyShape> {
    return this.#now.out;
  }

  protected override scope(name: Name): ScopedName {
    return { scope: CORE, name };
  }

  protected override tag(field: string, value: unknown): unknown {
    return field === 'record' ? { kind: 'record', record: value } : value;
  }

  get #now(): Step {
    assert(this.#step !== undefined, 'effects to be emitted within a step');
    return this.#step;
  }
}
