/** When a connection to the broker gives up and tries again. The NATS client and the simulated broker share these rules. */

import type { Milliseconds } from '../host/host.ts';
import type { BrokerConnectOptions } from './broker.ts';

/** The longest pause between two attempts, as a multiple of the first. */
const BACKOFF_MAX = 8;
/** The ping intervals without any traffic after which a connection is given up. */
const IDLE_INTERVALS_MAX = 2;
/** The limit after a connection was given up in that way, because one large message may fill a slow link that long. */
const IDLE_INTERVALS_MAX_RELAXED = 6;
/** The ping intervals without such a silence after which the first limit applies again. */
const RELAXED_INTERVALS = 120;

/** The timeouts and backoff of one connection. For use by hosts. */
export class ConnectionTiming {
  private readonly options: BrokerConnectOptions;
  private silent = 0;
  private relaxedLeft = 0;

  constructor(options: BrokerConnectOptions) {
    this.options = options;
  }

  /**
   * Returns the limit for an attempt to connect. It starts low, so that a hung server is skipped, and doubles with each
   * attempt that times out, so that a slow server is reached.
   *
   * @param downFor The time for which there has been no connection.
   */
  handshakeTimeout(downFor: Milliseconds): Milliseconds {
    return Math.min(this.options.connectTimeout, Math.max(this.options.handshakeTimeout, downFor));
  }

  /**
   * Returns the pause before the next attempt to reconnect.
   *
   * @param jitter A random number from 0 to 1, which keeps the clients of a restarted server apart.
   */
  reconnectDelay(downFor: Milliseconds, jitter: number): Milliseconds {
    const { reconnectDelay } = this.options;
    return Math.min(BACKOFF_MAX * reconnectDelay, Math.max(reconnectDelay, downFor / 8)) * (0.75 + jitter / 2);
  }

  /**
   * Counts one ping interval, and returns whether to give the connection up.
   *
   * @param hasReceived Whether a pong or any message arrived in it. A pong may wait behind data.
   */
  isDead(hasReceived: boolean): boolean {
    this.silent = hasReceived ? 0 : this.silent + 1;
    const limit = this.relaxedLeft > 0 ? IDLE_INTERVALS_MAX_RELAXED : IDLE_INTERVALS_MAX;
    this.relaxedLeft = this.silent >= IDLE_INTERVALS_MAX ? RELAXED_INTERVALS : Math.max(0, this.relaxedLeft - 1);
    return this.silent >= limit;
  }
}
