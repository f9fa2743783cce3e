/**
 * Finds the gateway that has a session, so that a load balancer may send a frame to any replica. In a cluster, each
 * gateway has an actor that passes other processes' calls to its sessions.
 */

import { hash } from 'node:crypto';
import { type Context, type Definition, defineActor, type Ref, type System } from '@troupe/actors';
import { deferReply } from '@troupe/actors/host';
import { isTroupeError } from '@troupe/protocol';
import type { ClientHost } from '@troupe/service-kit';
import { HEARTBEAT } from '../contract.ts';
import type { Batch } from '../server/link.ts';
import type { Admission, Attached } from './session.ts';
import type { Address, Home, Sessions } from './sessions.ts';

/** A gateway that does not answer for this many milliseconds has lost its sessions. */
const TIMEOUT = 5_000;

/** The gateways of one system, by their ids. */
class LocalHomes {
  readonly byId = new Map<string, Sessions>();
}

interface Protocol {
  attach(args: Parameters<Home['attach']>): Attached | undefined;
  admit(args: readonly [Address, id: number, Admission]): void;
  read(address: Address): Batch | undefined;
  detach(address: Address): void;
}

const keyOf = (id: string): string => `troupe.web/${id}`;
const sessionsOf = (id: string, ctx: Context): Sessions | undefined => ctx.cell.kernel.use(LocalHomes).byId.get(id);

export const SessionHome: Definition<[id: string], { id: string }, Protocol> = defineActor(
  import.meta,
  'troupe.web.SessionHome',
  {
    init: (id: string) => ({ id }),
    hooks: { started: ({ id }, ctx) => ctx.offer(keyOf(id)) },
    // Each session has few calls in flight, and a call that is dropped would end it.
    mailbox: { capacity: 2 ** 24 },
    on: {
      attach: ({ id }, args: Parameters<Home['attach']>, ctx): Attached | undefined =>
        sessionsOf(id, ctx)?.attach(...args),
      admit: ({ id }, args: readonly [Address, number, Admission], ctx): void =>
        sessionsOf(id, ctx)?.admit(...args, true),
      read({ id }, address: Address, ctx): Batch | undefined {
        const reply = deferReply(ctx);
        void Promise.resolve(sessionsOf(id, ctx)?.read(address)).then((batch) => reply?.reply(batch));
        return undefined;
      },
      detach: ({ id }, address: Address, ctx): void => sessionsOf(id, ctx)?.detach(address),
    },
  },
);

export class Homes {
  /** Names this gateway until it closes. */
  readonly id: string;
  readonly #host: ClientHost;
  readonly #local: Map<string, Sessions>;
  readonly #actor: Promise<AsyncDisposable | undefined> | undefined;

  constructor(host: ClientHost, sessions: Sessions) {
    this.#host = host;
    this.#local = (host.owner as System).kernel.use(LocalHomes).byId;
    const unique = [host.process, host.wall(), this.#local.size, host.secret()];
    this.id = hash('sha256', unique.join(), 'base64url').slice(0, 22);
    this.#local.set(this.id, sessions);
    this.#actor = host.process === undefined ? undefined : this.#spawn();
  }

  async find(id: string): Promise<Home | undefined> {
    const local = this.#local.get(id);
    if (local !== undefined || this.#actor === undefined) return local;
    const [ref] = await this.#host.find(keyOf(id));
    return ref && this.#remote(ref as Ref<Protocol>);
  }

  close(): void {
    this.#local.delete(this.id);
    void this.#actor?.then((actor) => actor?.[Symbol.asyncDispose]()).catch(() => {});
  }

  async #spawn(): Promise<AsyncDisposable | undefined> {
    const host = this.#host;
    try {
      await host.allow(SessionHome);
      return await host.spawn(SessionHome, this.id, { node: host.node });
    } catch (err) {
      if (!isTroupeError(err, 'TROUPE_STOPPED'))
        host.log.error({ err }, "other replicas cannot reach this gateway's sessions");
      return undefined;
    }
  }

  #remote({ ask }: Ref<Protocol>): Home {
    const host = this.#host;
    const options = { timeout: TIMEOUT };
    const ignore = (): undefined => undefined;
    return {
      attach: (...args) =>
        host
          .detached(() => ask.attach(args, options))
          .catch((error: unknown) => {
            // This gateway's own stop says nothing about the session.
            if (isTroupeError(error, 'TROUPE_STOPPED')) throw error;
            return undefined;
          }),
      admit: (...args) => host.detached(() => ask.admit(args, options)),
      read: (address) => host.detached(() => ask.read(address, { timeout: HEARTBEAT + TIMEOUT })).catch(ignore),
      detach: (address) => host.detached(() => ask.detach(address, options)).catch(ignore),
    };
  }
}
