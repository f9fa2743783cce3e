/**
 * The key of an optional method of a machine, which PBFT calls with the state after each checkpoint. The method removes
 * any difference from a restored state that could show in the bytes of later checkpoints.
 */
export const AFTER_CHECKPOINT: unique symbol = Symbol('after checkpoint');

/**
 * The key of an optional list of a machine's handlers. PBFT must skip a command that throws, because a faulty client can
 * send any command. It would therefore skip the stored calls of a removed handler, so its stores reject such a machine.
 */
export const HANDLER_NAMES: unique symbol = Symbol('handler names');
