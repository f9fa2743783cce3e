/** Lets an inspector reach the other processes of a cluster. Each process that has opted in registers one actor. */

import { defineActor, type RefOf, type System } from '@troupe/actors';
import { deferReply } from '@troupe/actors/host';
import { clientHost } from '@troupe/service-kit';
import { within } from './deadline.ts';
import { fromReply, type Reply, RequestError, toReply } from './errors.ts';
import type { ProcessSource, Request } from './process-source.ts';

const KEY = 'troupe/inspector';

/** A source is not data, so it is kept out of the actor's state. */
const sources = new WeakMap<object, ProcessSource>();

export const InspectorGateway = defineActor(import.meta, 'InspectorGateway', {
  init: (_?: undefined) => ({}),
  on: {
    request(_state, request: Request, ctx) {
      const caller = deferReply(ctx);
      const source = sources.get(ctx.self);
      const answer = (): Promise<Reply> =>
        source !== undefined && isRequest(request)
          ? source.answer(request)
          : toReply(() => Promise.reject(new RequestError(503, 'The process cannot answer this request.')));
      void clientHost(ctx)
        .detached(answer)
        .then((reply) => caller?.reply(reply))
        .catch((error: unknown) => caller?.fail(error));
    },
  },
});

type GatewayRef = RefOf<typeof InspectorGateway>;

export class ClusterLink {
  readonly #system: System;
  readonly #gateways = new Map<string, GatewayRef>();
  #own: GatewayRef | undefined;

  constructor(system: System) {
    this.#system = system;
  }

  /** The other processes that have opted in, sorted by name. */
  get processes(): string[] {
    return [...this.#gateways.keys()].sort();
  }

  /** Registers this process, and follows the others, until `cleanup` is disposed. Outside a cluster it does nothing. */
  async open(source: ProcessSource, cleanup: AsyncDisposableStack): Promise<void> {
    const { cluster, kernel } = this.#system;
    if (cluster === undefined) return;
    await cluster.allow(InspectorGateway, 'troupe.inspector.Gateway');
    const options = { node: kernel.name, offer: KEY, restart: 'temporary' } as const;
    const gateway = await this.#system.spawn(InspectorGateway, undefined, options);
    this.#own = gateway;
    sources.set(gateway, source);
    cleanup.defer(() => (kernel.nodes.isClosed ? undefined : gateway[Symbol.asyncDispose]()));
    cleanup.use(
      this.#system.watch(KEY, (refs) => {
        this.#gateways.clear();
        for (const ref of refs) this.#gateways.set(cluster.processOf(ref), ref as GatewayRef);
        this.#gateways.delete(cluster.process);
        void source.healUnless([undefined, ...refs]);
      }),
    );
  }

  async ask<T>(process: string, request: Request, timeout: number): Promise<T> {
    const gateway = this.#gateways.get(process);
    if (gateway === undefined) throw new RequestError(404, `No process named '${process}' has opted in.`);
    const reply = gateway.ask.request(request.isAction ? { ...request, from: this.#own } : request, {
      timeout: 2 * timeout,
    });
    return fromReply<T>(await within(this.#system.kernel, timeout, `Process ${process}`, reply));
  }
}

function isRequest(request: Request | undefined): boolean {
  const { name, params, isAction } = request ?? {};
  const areTexts = (values: unknown[]): boolean => values.every((value) => typeof value === 'string');
  return typeof isAction === 'boolean' && params instanceof Object && areTexts([name, ...Object.values(params)]);
}
