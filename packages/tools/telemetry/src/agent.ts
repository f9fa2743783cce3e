/**
 * The actor through which the main node controls the telemetry of a node. Spawning it makes the node's thread import
 * this package, and its `stopped` hook flushes spans before the thread exits.
 */

import { type Context, defineActor } from '@troupe/actors';
import { deferReply } from '@troupe/actors/host';
import { AGENT, NodeTelemetry } from './node-telemetry.ts';

const telemetryOf = (ctx: Context): NodeTelemetry => ctx.cell.kernel.use(NodeTelemetry);

/**
 * Runs `work` after the handler has returned, and replies when it is done. Importing an SDK or exporting spans would
 * otherwise be logged as a slow handler.
 */
function replyAfter(ctx: Context, work: (telemetry: NodeTelemetry) => Promise<void>): void {
  const caller = deferReply(ctx);
  Promise.resolve(telemetryOf(ctx))
    .then(work)
    .then(
      () => caller?.reply(undefined),
      (error) => caller?.fail(error),
    );
}

export const Agent = defineActor(import.meta, AGENT, {
  init: (_?: undefined) => ({}),
  hooks: {
    stopped: (_state, _reason, ctx) => telemetryOf(ctx).flush(),
  },
  on: {
    start: (_state, tracing: string | undefined, ctx) => replyAfter(ctx, (telemetry) => telemetry.start(tracing)),
    stop: (_state, _: void, ctx) => replyAfter(ctx, (telemetry) => telemetry.stop()),
    report: (_state, _: void, ctx) => telemetryOf(ctx).report(),
  },
});
