/** A live display of a running system's nodes. */

import type { WriteStream } from 'node:tty';
import { createLogUpdate } from 'log-update';
import { type Metered, NodeMeter, type NodeReading } from './node-meter.ts';

/** Options of `LiveView`. */
export interface LiveViewOptions {
  /**
   * The stream to write to. Lines are redrawn in place only if it is a terminal.
   *
   * @default process.stderr
   */
  readonly stream?: NodeJS.WritableStream & { readonly isTTY?: boolean; readonly columns?: number };
  /**
   * Returns lines to show above the nodes. Called on every refresh. Without a terminal, only the first line is shown.
   */
  readonly heading?: () => readonly string[];
}

/** The refresh interval on a terminal, in milliseconds. */
const REFRESH_INTERVAL = 200;
/** The interval between lines without a terminal, in milliseconds. */
const LOG_INTERVAL = 2_000;

/**
 * Shows each node's throughput, queued messages and restarts until it is disposed. On a terminal, it redraws one line
 * per node. Otherwise, such as in a CI log, it writes a summary line every two seconds.
 *
 * @example
 * ```ts
 * import { createSystem } from 'troupe';
 * import { LiveView } from 'troupe/live';
 *
 * await using system = await createSystem({ nodes: 2 });
 * using view = new LiveView(system);
 * view.log('started');
 * ```
 */
export class LiveView implements Disposable {
  private readonly stream: NonNullable<LiveViewOptions['stream']>;
  private readonly heading: () => readonly string[];
  private readonly meter: NodeMeter;
  private readonly update: ReturnType<typeof createLogUpdate> | undefined;
  private readonly timer: NodeJS.Timeout;

  constructor(system: Metered, { stream = process.stderr, heading = () => [] }: LiveViewOptions = {}) {
    this.stream = stream;
    this.heading = heading;
    this.meter = new NodeMeter(system);
    // Redrawing in place needs the terminal's width.
    const isTerminal = stream.isTTY === true && (stream.columns ?? 0) > 0;
    this.update = isTerminal ? createLogUpdate(stream as WriteStream) : undefined;
    this.timer = setInterval(() => this.renew(), this.update === undefined ? LOG_INTERVAL : REFRESH_INTERVAL);
    this.timer.unref();
  }

  /** Refreshes the display now. */
  renew(): void {
    const readings = this.meter.read();
    const lines = this.heading();
    if (this.update !== undefined) this.update([...lines, ...readings.map(nodeLine)].join('\n'));
    else this.stream.write(`${[...lines.slice(0, 1), ...readings.map(nodeSummary)].join(' · ')}\n`);
  }

  /** Writes a permanent line above the live display. */
  log(line: string): void {
    if (this.update === undefined) this.stream.write(`${line}\n`);
    else this.update.persist(line);
  }

  /** Stops refreshing and clears the display. Lines written by `log` remain. */
  [Symbol.dispose](): void {
    clearInterval(this.timer);
    this.meter[Symbol.dispose]();
    this.update?.clear();
    this.update?.done();
  }
}

/** Formats a reading in aligned columns, such as `n2    1,234 messages/s · 5 waiting · 1 restart`. */
export function nodeLine({ node, isUp, messagesPerSecond, depth, restarts }: NodeReading): string {
  const rate = Math.round(messagesPerSecond).toLocaleString('en').padStart(10);
  const waits = depth.toLocaleString('en').padStart(7);
  const state = isUp ? '' : ' · down';
  return `${node.padEnd(6)} ${rate} messages/s · ${waits} waiting · ${restarts} restart${restarts === 1 ? '' : 's'}${state}`;
}

function nodeSummary({ node, isUp, messagesPerSecond, depth, restarts }: NodeReading): string {
  const restarted = restarts > 0 ? `, ${restarts} restarted` : '';
  return isUp ? `${node} ${Math.round(messagesPerSecond)}/s, ${depth} waiting${restarted}` : `${node} down`;
}
