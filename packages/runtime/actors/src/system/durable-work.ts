/** What a service that runs the application's durable jobs can ask of the process. Only the host on threads acts on it. */

/** An extension of the main node. */
export class DurableWork {
  /** Set when a signal has begun to drain the system. */
  isExiting = false;
  /** Makes SIGINT drain the system, because a sudden exit would count as a crash of the running jobs. */
  drainOnSigint: () => void = () => {};
}
