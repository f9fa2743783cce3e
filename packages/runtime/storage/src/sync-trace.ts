/** Lets `troupe bench --explain` time the waits for the disk. Without a subscriber, it measures nothing. */

import { tracingChannel } from 'node:diagnostics_channel';

const syncs = tracingChannel<object, { readonly path: string }>('troupe.storage.sync');

/** Runs the write that makes the changes of the store at `path` durable. The syncs of one store must not overlap. */
export const traceSync = (path: string, sync: () => Promise<void>): Promise<void> => syncs.tracePromise(sync, { path });
