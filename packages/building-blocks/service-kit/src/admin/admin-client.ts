/** The client of `allowAdmin`, which the command line uses. */
import type { System } from '@troupe/actors';
import { type ErrorCode, type ErrorKind, isTroupeError, TroupeError } from '@troupe/protocol';
import { RESTART } from '../backup/backup-format.ts';
import type { BackupOptions } from '../backup/backup-run.ts';
import { writeBackup } from '../backup/write-backup.ts';
import { type ClientHost, clientHost } from '../client-host.ts';
import { serviceError } from '../errors.ts';
import type { MemberRole } from '../members/member-group.ts';
import type { ReplicaComparison } from '../members/replica-comparison.ts';
import { TIMEOUT_DEFAULT } from '../request-options.ts';
import {
  ADMIN_KEY,
  type AdminCommand,
  type AdminDescription,
  type AdminRef,
  type AdminRequest,
  type MemberMethod,
  notAllowed,
} from './admin-server.ts';
import { type DownloadPage, PAGE_WAIT } from './backup-downloads.ts';

type Server = AdminDescription & { readonly ref: AdminRef };

/** A process that does not describe itself in this time is not used. @units milliseconds */
const DESCRIBE_TIMEOUT = 3_000;

/** Runs commands in the processes of a cluster that allow them. */
export class AdminClient {
  readonly #host: ClientHost;
  readonly #servers: readonly Server[];

  private constructor(host: ClientHost, servers: readonly Server[]) {
    this.#host = host;
    this.#servers = servers;
  }

  /** Finds the processes that have called `allowAdmin`. */
  static async connect(system: System): Promise<AdminClient> {
    const host = clientHost(system);
    const describe = async (ref: AdminRef): Promise<Server[]> => {
      const description = await ask<AdminDescription>(ref, { kind: 'describe' }, DESCRIBE_TIMEOUT).catch(
        () => undefined,
      );
      return description === undefined ? [] : [{ ...description, ref }];
    };
    const refs = (await host.find(ADMIN_KEY)) as readonly AdminRef[];
    return new AdminClient(host, (await Promise.all(refs.map(describe))).flat());
  }

  /** Returns the services for which a command is allowed. @throws TROUPE_ADMIN_NOT_ALLOWED if there is none */
  services(command: AdminCommand): string[] {
    const names = this.#servers.flatMap(({ commands, services }) => (commands.includes(command) ? services : []));
    if (names.length === 0) throw notAllowed(command, undefined);
    return [...new Set(names)].sort();
  }

  /**
   * Writes a backup to a file on this process's disk, and returns its size.
   *
   * @throws (rejects) TROUPE_ADMIN_NOT_ALLOWED, and the errors of `handle.backup`
   */
  async backup(service: string, file: string, { timeout, signal, onProgress }: BackupOptions = {}): Promise<number> {
    const { ref } = this.#serverFor('backup', service);
    async function* download(): AsyncGenerator<Uint8Array, number> {
      const id = await ask<number>(ref, { kind: 'backup', service, timeout }, TIMEOUT_DEFAULT, signal);
      try {
        for (let bytes = 0; ;) {
          const page = await ask<DownloadPage>(ref, { kind: 'backup-next', id }, PAGE_WAIT + TIMEOUT_DEFAULT, signal);
          onProgress?.({ bytes: page.copied });
          bytes = page.restarts ? 0 : bytes + page.data.length;
          yield page.restarts ? RESTART : page.data;
          if (page.isLast) return bytes;
        }
      } finally {
        await ask(ref, { kind: 'backup-end', id }, PAGE_WAIT).catch(() => {});
      }
    }
    return await writeBackup(this.#host, file, download());
  }

  /**
   * Calls a method of `MemberChanges`, and returns the members afterwards.
   *
   * @throws (rejects) TROUPE_ADMIN_NOT_ALLOWED, and the errors of the method
   */
  async members(
    service: string,
    method: MemberMethod,
    member: string,
    timeout: number,
  ): Promise<Map<string, MemberRole>> {
    const server = this.#serverFor('members', service, member);
    const asksAll = method !== 'listMembers' && server.needQuorumOfCalls?.includes(service) === true;
    const request = { kind: 'members', service, method, member, timeout } as const;
    const calls = (asksAll ? this.#serversFor('members', service) : [server]).map(({ ref }) =>
      ask<Map<string, MemberRole>>(ref, request, timeout + 2 * TIMEOUT_DEFAULT),
    );
    // A process may be down, or begin its call after the others have finished the change.
    return await Promise.any(calls).catch(({ errors }: AggregateError) => Promise.reject(errors[0]));
  }

  /** Compares the replicas of a service. @throws (rejects) TROUPE_ADMIN_NOT_ALLOWED, and the errors of `compareReplicas` */
  async compare(service: string, timeout: number): Promise<ReplicaComparison[]> {
    return await ask(this.#serverFor('compare', service).ref, { kind: 'compare', service }, timeout);
  }

  #serversFor(command: AdminCommand, service: string): Server[] {
    return this.#servers.filter(({ commands, services }) => commands.includes(command) && services.includes(service));
  }

  /** @param avoided a process that may be about to restart */
  #serverFor(command: AdminCommand, service: string, avoided?: string): Server {
    const servers = this.#serversFor(command, service);
    const server = servers.find(({ process }) => process !== avoided) ?? servers[0];
    if (server === undefined) throw notAllowed(command, service);
    return server;
  }
}

async function ask<T>(ref: AdminRef, request: AdminRequest, timeout: number, signal?: AbortSignal): Promise<T> {
  const reply = await ref.ask.request(request, { timeout, ...(signal && { signal }) }).catch((cause: Error) => {
    if (signal?.aborted === true) throw serviceError('TROUPE_SERVICE_CANCELLED', 'The command was interrupted.');
    if (!isTroupeError(cause)) throw cause;
    const code = request.kind === 'members' ? 'TROUPE_SERVICE_OUTCOME_UNKNOWN' : 'TROUPE_SERVICE_UNAVAILABLE';
    throw serviceError(
      code,
      `The process that runs the command did not answer: ${cause.message} Repeat the command.`,
      {},
      cause,
    );
  });
  if ('value' in reply) return reply.value as T;
  const { code, kind, message } = reply.error;
  throw new TroupeError(code as ErrorCode, message, { kind: kind as ErrorKind });
}
