/** A flag in shared memory that decides whether a thread starts an order, or the pool withdraws it first. */

import type { WorkOrder } from '@troupe/actors';
import type { BatchOrder } from './batch-memory.ts';

export type StartFlag = Int32Array<SharedArrayBuffer>;

/** An order as a thread receives it. */
export type PostedOrder = (WorkOrder | BatchOrder) & { readonly flag: StartFlag };

const WAITING = 0;
const STARTED = 1;
const WITHDRAWN = 2;

export const newStartFlag = (): StartFlag => new Int32Array(new SharedArrayBuffer(4));

/** @returns false if the order has been withdrawn */
export const start = (flag: StartFlag): boolean => Atomics.compareExchange(flag, 0, WAITING, STARTED) !== WITHDRAWN;

/** @returns false if the order has started */
export const withdraw = (flag: StartFlag): boolean => Atomics.compareExchange(flag, 0, WAITING, WITHDRAWN) !== STARTED;
