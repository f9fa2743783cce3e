/**
 * How features plug into the kernel, which imports none of them.
 *
 * An extension is a class with one instance per node. It can subscribe to kernel events by having the methods of
 * `KernelListener`, register control messages with `Control.register`, and implement one of the `Ports`.
 */

import type { Cell } from '../cell/cell.ts';
import type { ActorRef } from '../send/ref.ts';
import type { Kernel } from './kernel.ts';

/** An extension. `Kernel.use` creates its instance. */
export type Extension<T extends object> = new (kernel: Kernel) => T;

/** The kernel's events. Listeners are called synchronously, in the order in which they were added. */
export interface KernelListener {
  /** A node was added to the system and is about to start. */
  onNodeAdded?(node: number): void;
  /** Another node has started or restarted. */
  onNodeUp?(node: number): void;
  /** Another node has exited. `isFinal` means that it will not be restarted. */
  onNodeDown?(node: number, isFinal: boolean): void;
  /** A local actor has stopped permanently. Its links and monitors have not been notified yet. */
  onActorStopped?(cell: Cell): void;
  /** An actor has stopped on another node, and this node had sent a `monitor` message without a watcher. */
  onRemoteStopped?(ref: ActorRef): void;
  /** Another node cancelled an ask after this node had replied to it. */
  onReplyCancelled?(node: number, correlation: number): void;
  /**
   * On the main node: the system is about to wait for its services, or to stop its actors. That waits for the promise, before
   * any `beforeStop` is called.
   */
  beforeShutdown?(phase: 'draining' | 'stopping'): Promise<void>;
  /**
   * On the main node: a node is about to be removed, or the whole system to stop if `node` is 0. That waits for the
   * promise, which should settle within `timeout` milliseconds.
   */
  beforeStop?(node: number, timeout: number): Promise<void>;
  /** Returns whether the listener has work outside any mailbox, for which the end of the system or node must wait. */
  isBusy?(): boolean;
  /** The system is about to stop its actors, or this node is about to close. It may be called twice. */
  onStopping?(): void;
  /** The node is shutting down. Nothing may run on it afterwards. */
  close?(): void;
}

type EventName = keyof KernelListener;

/** The listeners of each kernel event. */
export class KernelEvents {
  private readonly listeners: { readonly [Name in EventName]: Required<Pick<KernelListener, Name>>[] } = {
    onNodeAdded: [],
    onNodeUp: [],
    onNodeDown: [],
    onActorStopped: [],
    onRemoteStopped: [],
    onReplyCancelled: [],
    beforeShutdown: [],
    beforeStop: [],
    isBusy: [],
    onStopping: [],
    close: [],
  };

  /** Subscribes a listener to the events for which it has a method. */
  listen(listener: KernelListener): void {
    for (const [name, listeners] of Object.entries(this.listeners))
      if (listener[name as EventName] !== undefined) listeners.push(listener as never);
  }

  /** Returns the listeners of an event, for the part of the kernel that emits it. */
  of<Name extends EventName>(name: Name): readonly Required<Pick<KernelListener, Name>>[] {
    return this.listeners[name];
  }
}
