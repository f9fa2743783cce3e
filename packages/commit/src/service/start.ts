/** Starts a decision log and participants, or attaches another coordinator to them. */
import { mustBeObject, mustHaveOnly, optionInvalid, System } from '@troupe/actors';
import type { NodeId } from '@troupe/protocol';
import {
  type ClientOwner,
  cachedClient,
  clientHost,
  findMembers,
  PLACEMENT_OPTIONS,
  spawnMember,
} from '@troupe/service-kit';
import { Coordinator, RUN_DEFAULTS, type RunOptions, runOptionsOf } from './coordinator.ts';
import { type ParticipantDefinition, participantDefinitions } from './define-participant.ts';
import { attachLog, type DeploymentOptions, deploy } from './deployment.ts';
import { groupOf, type ParticipantRef, type ParticipantStart } from './participant-runtime.ts';
import { prepareLog } from './participant-storage.ts';

/** A participant and the place where it runs. */
export interface PlacedParticipant<Payload> {
  readonly definition: ParticipantDefinition<Payload>;
  /** @default the caller's node */
  readonly node?: string;
  /** The process that runs the participant. Required with `processes`. */
  readonly process?: string;
}

/** The options of `attach`. */
export interface AttachOptions extends RunOptions {
  /** The name of the service, in the system and in its logs. @default 'transactions' */
  readonly name?: string;
}

/** The options of `start`. `nodes` or `processes` places the members of the decision log. */
export interface StartOptions<Payloads> extends AttachOptions, DeploymentOptions {
  /** The participants by name. A name consists of letters, digits, `_` and `-`. */
  readonly participants: {
    readonly [Name in keyof Payloads]: ParticipantDefinition<Payloads[Name]> | PlacedParticipant<Payloads[Name]>;
  };
}

const NAME_DEFAULT = 'transactions';
const ATTACH_OPTIONS = ['name', ...Object.keys(RUN_DEFAULTS)];

/**
 * Starts a decision log and participants, and returns a coordinator for them. Transactions that an earlier run left
 * open are recovered in the background. Closing the coordinator stops the log and the participants.
 *
 * With three or more `nodes` or `processes`, Raft replicates the log. In a cluster, every process makes the same call
 * and starts only its own parts.
 *
 * @throws (rejects) TROUPE_OPTION_INVALID, TROUPE_COMMIT_STORE_MISSING, TROUPE_COMMIT_FOREIGN_STORE, and the errors of `raft.start`
 * @example
 * ```ts
 * await using coordinator = await commit.start(system, {
 *   nodes: ['n1', 'n2', 'n3'],
 *   storage: { directory: './transactions' },
 *   participants: { payments: Payments, stock: { definition: Stock, node: 'n2' } },
 * });
 * await coordinator.run({ payments: { cents: 500 }, stock: { item: 'tea' } });
 * ```
 */
export async function start<Payloads>(system: System, options: StartOptions<Payloads>): Promise<Coordinator<Payloads>> {
  const host = clientHost(system);
  mustBeObject('the options of commit.start', options);
  mustHaveOnly('commit.start', options, [...ATTACH_OPTIONS, ...PLACEMENT_OPTIONS, 'storage', 'participants']);
  mustBeObject('participants', options.participants);
  const { name = NAME_DEFAULT } = options;
  const group = groupOf(name);
  const defaults = runOptionsOf(options, RUN_DEFAULTS);
  const all = Object.entries(options.participants).map(([self, given]) => placed(self, given, options));
  const refs = new Map<NodeId, ParticipantRef>();
  await using owned = new AsyncDisposableStack();
  const log = await deploy(system, options, { name }, owned, async (storageOf) => {
    for (const { self, definition, node = host.node, process } of all) {
      if (process !== undefined && process !== host.process) continue;
      const location = await prepareLog(host, group, self, storageOf(`participant-${self}`, true));
      const argument: ParticipantStart = { group, options: { self, location } };
      const where = { protocol: 'commit', node, isClustered: process !== undefined };
      // `spawnMember` is typed for cores, but reads only the group and the name.
      const ref = await spawnMember(host, definition as never, argument as never, where);
      owned.defer(() => (host.isEnded ? undefined : ref[Symbol.asyncDispose]()));
      refs.set(self, ref as unknown as ParticipantRef);
    }
  });
  return new Coordinator(host, log, { group, listed: all.map(({ self }) => self), refs }, defaults, owned.move());
}

/**
 * Opens another coordinator for a running service, from the program or from an actor in any process. Closing it leaves
 * the service running. In an actor, pass `ctx` in each handler: the calls share one coordinator, which closes when the
 * actor stops or restarts.
 *
 * @throws (rejects) TROUPE_OPTION_INVALID, or TROUPE_RAFT_MEMBER_UNKNOWN if the service is not running
 */
export async function attach<Payloads = Record<string, unknown>>(
  owner: ClientOwner,
  options: AttachOptions = {},
): Promise<Coordinator<Payloads>> {
  const host = clientHost(owner);
  mustBeObject('the options of commit.attach', options);
  mustHaveOnly('commit.attach', options, ATTACH_OPTIONS);
  const { name = NAME_DEFAULT } = options;
  const group = groupOf(name);
  const defaults = runOptionsOf(options, RUN_DEFAULTS);
  const open = async (onClose: () => void): Promise<Coordinator<Payloads>> => {
    await using owned = new AsyncDisposableStack();
    owned.defer(onClose);
    const log = await attachLog(owner, name, owned);
    const refs = await findMembers<ParticipantRef>(host, { protocol: 'commit', group });
    return new Coordinator(host, log, { group, listed: [], refs }, defaults, owned.move());
  };
  const key = `commit ${JSON.stringify([group, defaults])}`;
  return await (owner instanceof System ? open(() => {}) : cachedClient(host, key, open));
}

function placed(
  name: string,
  given: unknown,
  { processes }: DeploymentOptions,
): PlacedParticipant<never> & { readonly self: NodeId } {
  const option = `participants.${name}`;
  if (!/^[\w-]{1,64}$/.test(name))
    throw optionInvalid("a participant's name", 'up to 64 letters, digits, _ and -', name);
  const place = (
    participantDefinitions.has(given as object) ? { definition: given } : given
  ) as PlacedParticipant<never>;
  if (!participantDefinitions.has(place?.definition))
    throw optionInvalid(option, 'the result of defineParticipant, or { definition, node, process }', given);
  mustHaveOnly(option, place, ['definition', 'node', 'process']);
  if (processes === undefined ? place.process !== undefined : typeof place.process !== 'string')
    throw optionInvalid(`${option}.process`, "a process name if, and only if, 'processes' is given", place.process);
  return { ...place, self: name as NodeId };
}
