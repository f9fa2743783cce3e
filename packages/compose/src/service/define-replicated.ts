import { mustBeObject, optionInvalid } from '@troupe/actors';
import * as paxos from '@troupe/paxos/service';
import * as pbft from '@troupe/pbft/service';
import type { Core } from '@troupe/protocol';
import * as raft from '@troupe/raft/service';
import type { Upgradable } from '@troupe/replication';
import {
  type CoreHandle,
  type CoreRequestOptions,
  clientHost,
  createdOnFirstUse,
  type RequestOptions,
  type ServiceAttachOptions,
  type ServiceStartOptions,
} from '@troupe/service-kit';
import { guarded, has } from '../core/handlers.ts';
import type { HandlerReply } from '../core/outcome.ts';
import { tableOf } from '../core/replicated.ts';
import type { Asking, ProtocolService } from './ask.ts';
import { defineProtocol, type HandlerShape, IS_BYZANTINE, type ProtocolSettings } from './define-protocol.ts';
import { machineOf } from './machine.ts';
import { tableClient } from './table-client.ts';

/** The protocol that replicates a table. `'broadcast'` is the table's own, which is total-order broadcast by default. */
export type Replication = 'raft' | 'paxos' | 'pbft' | 'broadcast';

/** @internal */
type OnMachine<Handle, Start, Attach, Request> = ProtocolService<
  Handle & Asking<Request, RequestOptions>,
  Start extends unknown ? Omit<Start, 'machine'> : never,
  Attach extends unknown ? Omit<Attach, 'machine'> : never
>;

/** @internal */
interface Services<S extends HandlerShape, C = S['Request'], R = HandlerReply> {
  raft: OnMachine<raft.RaftHandle<C, C, R, R>, raft.StartOptions<C, C, R, R>, raft.AttachOptions<C, C, R, R>, C>;
  paxos: OnMachine<paxos.PaxosHandle<C, C, R, R>, paxos.StartOptions<C, C, R, R>, paxos.AttachOptions<C, C, R, R>, C>;
  pbft: OnMachine<
    pbft.PbftHandle<C, C, R, R>,
    pbft.StartOptions<C, C, R, R> | pbft.PartyStartOptions<C, C, R, R>,
    pbft.AttachOptions<C, C, R, R> | pbft.PartyOptions<C, C, R, R>,
    C
  >;
  broadcast: ProtocolService<
    CoreHandle<S, unknown> & Asking<C, CoreRequestOptions> & Upgradable,
    ServiceStartOptions<S>,
    ServiceAttachOptions
  >;
}

/** @internal */
interface Settings<S extends HandlerShape> {
  raft: Partial<raft.RaftSettings>;
  paxos: paxos.PaxosDefinitionSettings;
  pbft: pbft.PbftDefinitionSettings;
  broadcast: ProtocolSettings<S, unknown>;
}

const PROTOCOLS = {
  raft: { define: raft.defineRaft, start: raft.start, attach: raft.attach },
  paxos: { define: paxos.definePaxos, start: paxos.start, attach: paxos.attach },
  pbft: { define: pbft.definePbft, start: pbft.start, attach: pbft.attach },
};

/**
 * Defines a service that runs the result of `replicated`. Call it at the top level of a module and export the result.
 * Its options and its handle are those of the chosen protocol, with `handle.ask`. Stores are created on first use.
 *
 * @param meta The module's `import.meta`.
 * @param name Identifies the definition in its stores and across processes.
 * @param settings Those of `defineRaft`, `definePaxos`, `definePbft` or `defineService`. A store rejects another
 * `version`. The default is `'1'`.
 * @throws TROUPE_OPTION_INVALID, TROUPE_DEFINITION_INVALID, TROUPE_DEFINITION_DUPLICATE, TROUPE_NOT_PLAIN_DATA
 */
export function defineReplicated<S extends HandlerShape, R extends Replication>(
  meta: Pick<ImportMeta, 'url'>,
  name: string,
  core: Core<S>,
  replication: R,
  settings: Settings<S>[R] & { readonly version?: string } = {} as never,
): Services<S>[R] {
  const table = tableOf(core);
  guarded(table.init());
  mustBeObject('the settings of defineReplicated', settings);
  if (replication === 'broadcast') return defineProtocol(meta, name, core, settings as object) as never;
  if (!has(PROTOCOLS, replication))
    throw optionInvalid('the replication', "'raft', 'paxos', 'pbft' or 'broadcast'", replication);
  const { version = '1', ...tuning } = settings;
  if (typeof version !== 'string') throw optionInvalid('version', 'a string', version);
  // The three protocols have the same form, so Raft's types serve for all.
  const { define, start, attach } = PROTOCOLS[replication as 'raft'];
  const machine = define(meta, name, machineOf(table, version), tuning as object);
  const isPbft = replication === 'pbft';
  const service: Services<HandlerShape>['raft'] = {
    name,
    async start(owner, options) {
      mustBeObject(`the options of ${name}.start`, options);
      const storage = createdOnFirstUse(options.storage, true);
      const handle = await start(owner, { ...options, storage, machine });
      return tableClient(clientHost(owner), table, handle, isPbft);
    },
    async attach(owner, options = {}) {
      mustBeObject(`the options of ${name}.attach`, options);
      const handle = await attach(owner, { ...options, machine });
      return tableClient(clientHost(owner), table, handle, isPbft);
    },
  };
  return Object.defineProperty(service, IS_BYZANTINE, { value: isPbft }) as never;
}
