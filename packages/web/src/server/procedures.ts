/** Turns the routes into two oRPC routers: one for `troupe/client`, and one with plain JSON. */

import { type AnyRouter, ORPCError, os } from '@orpc/server';
import type { Logger } from '@troupe/actors';
import type { CallRequest, Failure, StreamRequest } from '../contract.ts';
import type { CallRoute, RouteTable, StreamRoute } from '../routes/route.ts';
import { parseJson } from './body.ts';
import type { Calls } from './calls.ts';
import { failureOf, statusOf } from './failures.ts';
import type { Feed } from './feed.ts';
import { operationOf } from './openapi.ts';
import type { GatewayRequest } from './options.ts';
import type { Caller } from './revocations.ts';
import type { Streams } from './streams.ts';

export interface RequestContext {
  readonly request: GatewayRequest;
  readonly caller: Caller;
  /** Set by a procedure that streams. */
  feed: Feed | undefined;
}

export const toOrpcError = (failure: Failure): ORPCError<string, Failure> =>
  new ORPCError(failure.code, { status: statusOf(failure), message: failure.message, data: failure });

export const plainCallOf = ({ headers }: GatewayRequest, key: string, input: unknown): CallRequest => ({
  key,
  input,
  requestId: headers['idempotency-key'],
  isRepeat: false,
});

export const isSafeToRetry = (route: CallRoute, call: CallRequest): boolean =>
  route.isIdempotent && call.requestId !== undefined;

export function routersOf(
  table: RouteTable,
  calls: Calls,
  streams: Streams,
  log: Logger,
): Record<'rpc' | 'plain', AnyRouter> {
  const base = os.$context<RequestContext>();

  async function reporting<T>(label: string, mayRetry: boolean, work: () => T | Promise<T>): Promise<T> {
    try {
      return await work();
    } catch (error) {
      const failure = failureOf(error, log, label);
      throw toOrpcError(mayRetry ? failure : { ...failure, isRetryable: false });
    }
  }

  const rpcCall = (group: string, name: string, route: CallRoute): AnyRouter =>
    base.handler(({ context, input }) =>
      reporting(`${group}.${name}`, route.isIdempotent, async () => [
        await calls.run(route, group, name, context.caller.user, (input ?? {}) as CallRequest),
      ]),
    );

  const subscribe = base.handler(({ context, input }) =>
    reporting('subscribe', true, () => {
      context.feed = streams.openAll(context.caller, input as StreamRequest[]);
      return context.feed.batches();
    }),
  );

  const plain = (group: string, name: string, route: CallRoute | StreamRoute): AnyRouter =>
    base
      .route({
        method: route.verb === 'ask' ? 'POST' : 'GET',
        path: `/${group}/{key}/${name}`,
        inputStructure: 'detailed',
        spec: operationOf(group, name, route),
      })
      .handler(({ context, input: parts, lastEventId }) => {
        const { params, body } = parts as { params: { key: string }; body: unknown };
        const [{ key }, { caller, request }] = [params, context];
        if (route.verb === 'ask') {
          const call = plainCallOf(request, key, body);
          const isSafe = isSafeToRetry(route, call);
          return reporting(`${group}.${name}`, isSafe, () => calls.run(route, group, name, caller.user, call));
        }
        return reporting(`${group}.${name}`, true, async () => {
          const input = parseJson(request.url.searchParams.get('input') ?? '');
          const cursor = lastEventId || undefined;
          context.feed = await streams.open(caller, { verb: route.verb, group, name, key, input, cursor });
          return context.feed.batches();
        });
      });

  const mapRoutes = (convert: typeof plain): AnyRouter =>
    Object.fromEntries(
      [...table].map(([group, routes]) => [
        group,
        Object.fromEntries([...routes].map(([name, route]) => [name, convert(group, name, route)])),
      ]),
    );
  const ask = mapRoutes((group, name, route) => (route.verb === 'ask' ? rpcCall(group, name, route) : {}));
  return { rpc: { ask, subscribe }, plain: mapRoutes(plain) };
}
