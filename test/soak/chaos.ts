/** The faults and other actions of the soak test, generated in sequence from one seed. */

import { Random } from '@troupe/protocol/testing';
import type { OwnedRef, ProtocolFrom, RefOf, System } from 'troupe';
import { Sink } from './fixtures/load.ts';

type SinkRef = RefOf<typeof Sink>;

export interface ChaosSetup {
  readonly system: System;
  readonly folder: string;
  readonly nodes: readonly string[];
  readonly sinks: readonly SinkRef[];
  readonly seed: number;
}

const NOTES_FOR_GUESTS = 50;

export class Chaos {
  /** The number of messages that the program sent. */
  sent = 0;
  /**
   * The number of threads killed at arbitrary points. Each may skew the message counts slightly (see `messagesLost`).
   */
  kills = 0;
  /** The number of asks sent, and how many of them failed. */
  asks = 0;
  asksFailed = 0;
  /** Asks to a node that was down, which failed locally. */
  asksUnsent = 0;
  readonly acts = new Map<string, number>();
  /** Asks rejected because the outbound buffer was full. */
  asksRefused = 0;
  private readonly down = new Set<string>();
  private readonly setup: ChaosSetup;
  private readonly random: Random;
  private readonly open = new Set<Promise<unknown>>();
  private readonly next = new Map<SinkRef, number>();
  private guests = 0;

  constructor(setup: ChaosSetup) {
    this.setup = setup;
    this.random = new Random(setup.seed);
    setup.system.onEvent((event) => {
      if (event.type === 'node-down') this.down.add(event.node);
      else if (event.type === 'node-up') this.down.delete(event.node);
    });
  }

  /** Performs one action, then pauses. */
  async act(): Promise<void> {
    const sink = this.setup.sinks[this.random.below(this.setup.sinks.length)] as SinkRef;
    const acts: readonly [weight: number, name: string, act: () => void | Promise<void>][] = [
      [30, 'crash', () => this.tell(sink, 'crash')],
      [40, 'ask', () => this.ask(sink)],
      [20, 'guest', () => this.later(this.guest())],
      [4, 'kill', () => this.kill()],
      [3, 'exit', () => this.tell(sink, 'exit')],
      [1, 'hang', () => this.tell(sink, 'hang')],
      [2, 'throwInTimer', () => this.throwInTimer(sink)],
    ];
    let drawn = this.random.below(acts.reduce((sum, [weight]) => sum + weight, 0));
    for (const [weight, name, act] of acts) {
      drawn -= weight;
      if (drawn >= 0) continue;
      this.acts.set(name, (this.acts.get(name) ?? 0) + 1);
      await act();
      break;
    }
    await new Promise((resolve) => setTimeout(resolve, this.random.below(30)));
  }

  /** Resolves when every ask has settled and every temporary actor has stopped. */
  async settled(): Promise<void> {
    while (this.open.size > 0) await Promise.allSettled([...this.open]);
  }

  private later(promise: Promise<unknown>): void {
    this.open.add(promise);
    void promise.finally(() => this.open.delete(promise));
  }

  private tell(sink: SinkRef, kind: 'note' | 'crash' | 'exit' | 'hang' | 'throwInTimer'): void {
    const n = (this.next.get(sink) ?? 0) + 1;
    try {
      sink.tell[kind]({ from: 'program', n, takes: 0 });
    } catch (error) {
      // The outbound buffer was full, so the message was not sent.
      if ((error as { code?: unknown }).code !== 'TROUPE_MAILBOX_FULL') throw error;
      return;
    }
    this.next.set(sink, n);
    this.sent++;
  }

  /** Each ask uses its own sender name, so the logs show whether a failed ask was handled. */
  private ask(sink: SinkRef): void {
    if (this.down.has(sink.node)) {
      this.asksUnsent++;
      return this.later(sink.ask.ping({ from: 'unsent', n: this.asksUnsent, takes: 0 }).catch(() => {}));
    }
    const n = ++this.asks;
    this.later(
      sink.ask.ping({ from: `ask${n}`, n, takes: 0 }, { timeout: 20_000 }).catch((error: { code?: unknown }) => {
        this.asksFailed++;
        // The outbound buffer was full, so the ask was not sent.
        if (error.code === 'TROUPE_MAILBOX_FULL') this.asksRefused++;
      }),
    );
  }

  private async kill(): Promise<void> {
    this.kills++;
    const node = this.setup.nodes[this.random.below(this.setup.nodes.length)] as string;
    await this.setup.system.kill(node);
  }

  /** The timer crashes the thread, possibly while a later handler is awaiting. */
  private throwInTimer(sink: SinkRef): void {
    this.tell(sink, 'throwInTimer');
  }

  /** Spawns a temporary actor, sends it messages, and stops it while it is handling them. */
  private async guest(): Promise<void> {
    const { system, folder, nodes } = this.setup;
    const node = nodes[this.random.below(nodes.length)] as string;
    const name = `guest${++this.guests}`;
    let guest: OwnedRef<ProtocolFrom<typeof Sink>>;
    try {
      guest = await system.spawn(Sink, { folder, name }, { node, name, restart: 'temporary' });
    } catch (error) {
      if ((error as { code?: unknown }).code !== 'TROUPE_NODE_DOWN') throw error;
      return;
    }
    for (let i = 0; i < NOTES_FOR_GUESTS; i++) this.tell(guest, 'note');
    await system.stop(guest).catch((error) => {
      if (!['TROUPE_NODE_DOWN', 'TROUPE_MESSAGES_DISCARDED'].includes(error.code)) throw error;
    });
    this.next.delete(guest);
  }
}
