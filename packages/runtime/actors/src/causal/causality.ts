/**
 * Logical clocks and tracing on one node. A system that uses neither creates none of these objects, and pays nothing.
 */

import type { AskRequest } from '../ask/ask-request.ts';
import type { Cell } from '../cell/cell.ts';
import { actorError } from '../errors.ts';
import type { Transport } from '../host/host.ts';
import type { Kernel } from '../kernel/kernel.ts';
import type { ClockPort } from '../kernel/ports.ts';
import type { Postmark } from '../mailbox/held.ts';
import { type ClockOption, kindOf } from './clock-option.ts';
import { ClockReadings, NodeClock } from './node-clock.ts';
import { MarkedTell } from './postmark.ts';
import { Recorder } from './recorder.ts';
import { StampingTransport } from './stamping-transport.ts';
import type { SystemCausality } from './system-causality.ts';
import type { TraceMemory } from './trace-memory.ts';

/** The configuration of a node's `Causality`. It is plain data, so that it can be sent to the node's thread. */
export interface CausalitySetup {
  /** This node's index. */
  readonly index: number;
  /** The names of all nodes. */
  readonly names: readonly string[];
  /** The incarnation number of the node, starting at 1. */
  readonly life: number;
  /** The system's `clock` option. */
  readonly clock: ClockOption | undefined;
  /** Shared memory in which each node stores its clock for its next incarnation. */
  readonly readings: ArrayBufferLike;
  /** The trace memory of this incarnation, or undefined if tracing is disabled. */
  readonly memory: TraceMemory | undefined;
  /** The timestamp of the main node's request to start this incarnation. */
  readonly cause: Postmark | undefined;
}

/** A node's logical clock, message timestamps and trace recorder. For use by hosts. */
export class Causality implements ClockPort {
  /** The node's logical clock. */
  readonly clock: NodeClock;
  /** The trace recorder, if tracing is enabled. */
  recorder: Recorder | undefined = undefined;
  /** On the main node: the clock and trace of the whole system. */
  readonly system: SystemCausality | undefined;
  readonly #setup: CausalitySetup;
  /** The names of all nodes. The clock reads this array, which grows when a node is added. */
  private readonly names: string[];
  private readonly marks = new WeakMap<AskRequest, Postmark>();
  private kernel: Kernel | undefined = undefined;

  /** @throws TROUPE_OPTION_INVALID */
  constructor(setup: CausalitySetup, system?: SystemCausality) {
    this.#setup = setup;
    this.system = system;
    this.names = [...setup.names];
    const node = { index: setup.index, names: this.names };
    this.clock = new NodeClock(
      setup.clock,
      node,
      new ClockReadings(setup.readings),
      () => this.kernel?.host.clock.now() ?? 0,
    );
  }

  /** Returns the node's instance, if the system has a clock or tracing. */
  static of({ causality }: Pick<Kernel, 'causality'>): Causality | undefined {
    return causality as Causality | undefined;
  }

  /** Wraps a transport so that every outbound frame gets a timestamp. */
  over(transport: Transport): Transport {
    return new StampingTransport(transport, this);
  }

  /** Called at the start of the kernel's constructor, before any event has happened. */
  bind(kernel: Kernel): void {
    this.kernel = kernel;
    kernel.events.listen({
      onNodeAdded: (node) => {
        this.names[node] = kernel.nodeName(node);
        this.system?.added(node, kernel.nodeName(node));
      },
    });
    const { memory, cause } = this.#setup;
    if (memory !== undefined) this.recorder = new Recorder(kernel, this.clock, memory);
    this.clock.resume();
    if (cause === undefined) this.clock.tick();
    else this.clock.receive(cause.lamport, cause.times, cause.node);
  }

  /** Called at the end of the kernel's constructor. Records the start of the incarnation. */
  begin(kernel: Kernel): void {
    const { recorder } = this;
    if (recorder === undefined) return;
    recorder.started(this.#setup.cause);
    kernel.observers.add((event) => recorder.observe(event));
  }

  /** Checks that a node can join. Vector and matrix stamps have entries only for the nodes that the system started with. */
  mustAdmit(node: number): void {
    const kind = kindOf(this.#setup.clock);
    if (node >= this.names.length && (kind === 'vector' || kind === 'matrix'))
      throw actorError(
        'TROUPE_OPTION_INVALID',
        `Cannot add a node with a new name: a ${kind} clock covers only the nodes that the system started with. Use a lamport or hybrid clock, or the name of a removed node.`,
        { option: 'clock' },
      );
  }

  /** Stops writing to shared memory. Called when the node counts as exited but may still run briefly on this thread. */
  detach(): void {
    this.clock.detach();
    this.recorder?.detach();
  }

  /** Timestamps and records a message that is about to enter a local mailbox. */
  sendHere(sender: Cell | undefined, target: Cell, kind: number): MarkedTell {
    const { clock } = this;
    clock.tick();
    const mark = new MarkedTell(sender, false, this.#setup.index, clock.lamport, clock.copy());
    this.recorder?.sentHere(sender, target, kind, mark);
    return mark;
  }

  /** Stores the timestamp of an ask, which has no field for it. */
  keep(askRequest: AskRequest, mark: Postmark): void {
    this.marks.set(askRequest, mark);
  }

  /** Returns the timestamp of the tell or ask that the actor is handling. */
  markOf(cell: Cell, askRequest: AskRequest | undefined): Postmark | undefined {
    return askRequest === undefined ? cell.ctx?.held?.postmark : this.marks.get(askRequest);
  }

  /** Returns when the actor's current message was sent, as a stamp of the system's clock. */
  timestampOf(cell: Cell, askRequest: AskRequest | undefined): unknown {
    const mark = this.markOf(cell, askRequest);
    return mark === undefined ? undefined : this.clock.stampOf(mark.lamport, mark.times, mark.node);
  }

  /** Ticks the clock and returns the new stamp. */
  timestamp(): unknown {
    this.clock.tick();
    return this.clock.stamp;
  }
}
