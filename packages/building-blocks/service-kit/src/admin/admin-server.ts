/** Lets `troupe backup` and `troupe members` use the services of a process. A process without it accepts neither. */
import { defineActor, mustHaveOnly, optionInvalid, type Ref, type System } from '@troupe/actors';
import { deferReply } from '@troupe/actors/host';
import { isTroupeError } from '@troupe/protocol';
import { DurableHandle } from '../backup/durable-handle.ts';
import { type ClientHost, clientHost } from '../client-host.ts';
import { serviceError } from '../errors.ts';
import { spawnReachable } from '../groups/member-actors.ts';
import type { MemberChanges } from '../members/member-changes.ts';
import type { MemberGroup } from '../members/member-group.ts';
import type { ReplicatedHandle } from '../members/replicated-handle.ts';
import { BackupDownloads } from './backup-downloads.ts';

const COMMANDS = ['backup', 'members', 'compare'] as const;
export const MEMBER_METHODS = ['listMembers', 'addMember', 'removeMember', 'replaceMember'] as const;
export const ADMIN_KEY = 'troupe/admin';

/** A command of `troupe admin` that a process can allow. */
export type AdminCommand = (typeof COMMANDS)[number];
export type MemberMethod = (typeof MEMBER_METHODS)[number];

/** The options of `allowAdmin`. */
export interface AdminOptions {
  /** The handles of the services, which must have different names. */
  readonly services: readonly Pick<DurableHandle<unknown, unknown>, 'name' | 'backup'>[];
  /** `backup` reads all data of the services, `members` changes where it is stored, and `compare` checks its replicas. */
  readonly commands: readonly AdminCommand[];
}

export type AdminRequest =
  | { readonly kind: 'describe' }
  | {
      readonly kind: 'backup';
      readonly service: string;
      readonly timeout: number | undefined;
    }
  | { readonly kind: 'compare'; readonly service: string; readonly timeout?: undefined }
  | { readonly kind: 'backup-next' | 'backup-end'; readonly id: number }
  | {
      readonly kind: 'members';
      readonly service: string;
      readonly method: MemberMethod;
      readonly member: string;
      readonly timeout: number;
    };

/** What one process allows. */
export interface AdminDescription {
  readonly process: string;
  readonly commands: readonly AdminCommand[];
  readonly services: readonly string[];
  /** The services whose members change only if a quorum of their processes makes the call. */
  readonly needQuorumOfCalls?: readonly string[];
}

/** Errors are sent as plain fields, because a cause may not be data. */
export type AdminReply =
  | { readonly value: unknown }
  | { readonly error: { readonly code: string; readonly kind: string; readonly message: string } };

export type AdminRef = Ref<{ request(request: AdminRequest): AdminReply }>;

/** The handles are not data, so they are kept out of the actor's state. */
const servers = new WeakMap<object, (request: AdminRequest) => Promise<unknown>>();

export const AdminServer = defineActor(import.meta, 'AdminServer', {
  init: () => ({}),
  on: {
    request(_state, request: AdminRequest, ctx) {
      const reply = deferReply(ctx);
      const serve = async (): Promise<AdminReply> => {
        try {
          return { value: await servers.get(ctx.self)?.(request) };
        } catch (error) {
          const { code, kind, message } = isTroupeError(error)
            ? error
            : serviceError('TROUPE_SERVICE_FAILED', String(error));
          return { error: { code, kind, message } };
        }
      };
      void clientHost(ctx)
        .detached(serve)
        .then((result) => reply?.reply(result));
    },
  },
});

/**
 * Lets the commands `troupe backup`, `members` and `compare` use these services, until the result is disposed. Everyone who
 * may use the cluster's NATS subjects can then run the listed commands.
 *
 * @throws (rejects) TROUPE_OPTION_INVALID
 * @example
 * ```ts
 * await using admin = await allowAdmin(system, { services: [entities, locks], commands: ['backup', 'members'] });
 * ```
 */
export async function allowAdmin(system: System, options: AdminOptions): Promise<AsyncDisposable> {
  const host = clientHost(system);
  mustHaveOnly('allowAdmin', options, ['services', 'commands']);
  const { services, commands } = options;
  if (host.process === undefined) throw optionInvalid('the system', "one with the option 'cluster'", 'one without');
  if (!Array.isArray(commands) || !commands.every((command) => COMMANDS.includes(command)))
    throw optionInvalid('commands', `a list of ${COMMANDS.join(', ')}`, commands);
  if (!Array.isArray(services) || !services.every((service) => service instanceof DurableHandle))
    throw optionInvalid('services', 'a list of handles of durable services', services);
  const handles = new Map<string, DurableHandle>(services.map((service) => [service.name, service]));
  if (handles.size < services.length)
    throw optionInvalid('services', 'services with different names', services.map(({ name }) => name).join(', '));
  const downloads = new BackupDownloads(host);
  const serve = serverOf(host, handles, [...commands], downloads);
  const ref = await spawnReachable(host, AdminServer, undefined, { offer: ADMIN_KEY });
  servers.set(ref, serve);
  return {
    async [Symbol.asyncDispose]() {
      downloads.close();
      if (!host.isEnded) await ref[Symbol.asyncDispose]();
    },
  };
}

function serverOf(
  { process, log }: ClientHost,
  handles: ReadonlyMap<string, DurableHandle>,
  commands: readonly AdminCommand[],
  downloads: BackupDownloads,
): (request: AdminRequest) => Promise<unknown> {
  return async (request) => {
    if (request.kind === 'describe') {
      const services = [...handles.keys()];
      const needQuorumOfCalls = services.filter(
        (name) => (handles.get(name) as { readonly memberGroup?: MemberGroup }).memberGroup?.needsQuorumOfCalls,
      );
      return { process, commands, services, needQuorumOfCalls };
    }
    if ('id' in request)
      return request.kind === 'backup-next' ? await downloads.next(request.id) : downloads.end(request.id);
    const { kind: command, service, timeout } = request;
    const handle = handles.get(service);
    if (handle === undefined || !commands.includes(command)) throw notAllowed(command, service);
    const limits = timeout === undefined ? {} : { timeout };
    if (request.kind === 'backup') {
      log.info({ service }, 'an administrator takes a backup');
      return downloads.begin((options) => handle.backupChunks({ ...options, ...limits }));
    }
    if (request.kind === 'compare') return await compare(handle);
    const { method, member } = request;
    if (!MEMBER_METHODS.includes(method)) throw optionInvalid('method', `one of ${MEMBER_METHODS.join(', ')}`, method);
    if (!(method in handle)) throw doesNotRunOn('Raft, Paxos or PBFT', service);
    const changes = handle as unknown as MemberChanges;
    if (method !== 'listMembers') {
      log.warn({ service, method, member }, 'an administrator changes the members');
      await changes[method](member, limits);
    }
    return await changes.listMembers(method === 'listMembers' ? limits : {});
  };
}

function compare(handle: DurableHandle & Partial<Pick<ReplicatedHandle, 'compareReplicas'>>): Promise<unknown> {
  if (handle.compareReplicas !== undefined) return handle.compareReplicas();
  throw doesNotRunOn('Raft or Paxos', handle.name);
}

function doesNotRunOn(protocols: string, service: string): Error {
  const message = `'${service}' does not run on ${protocols}.`;
  return serviceError('TROUPE_SERVICE_UNSUPPORTED', message, { service }, undefined, 'invalid');
}

export function notAllowed(command: AdminCommand, service: string | undefined): Error {
  const message = `No running process allows '${command}'${service === undefined ? '' : ` for '${service}'`}. Check the names, and call allowAdmin of troupe/service in the application.`;
  return serviceError('TROUPE_ADMIN_NOT_ALLOWED', message, { command, service }, undefined, 'invalid');
}
