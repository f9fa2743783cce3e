/** Starts a decision log and participants, or attaches another coordinator to them. */
import { mustBeObject, mustHaveOnly, optionInvalid, type System } from '@troupe/actors';
import type { NodeId } from '@troupe/protocol';
import {
  attachService,
  type ClientOwner,
  clientHost,
  findMembers,
  mustBeName,
  PLACEMENT_OPTIONS,
  type StoreLocation,
  serviceName,
  spawnMember,
  startService,
  watchStoreSize,
} from '@troupe/service-kit';
import { COMMIT_SUBJECT, participantPart, restoredParticipant } from './backup.ts';
import { Coordinator, RUN_DEFAULTS, type RunDefaults, runOptionsOf } from './coordinator.ts';
import { type ParticipantDefinition, participantDefinitions } from './define-participant.ts';
import { attachLog, type DeploymentOptions, deploy } from './deployment.ts';
import {
  findRestarting,
  groupOf,
  PARTICIPANT_NAME,
  type ParticipantRef,
  type ParticipantStart,
} from './participant-runtime.ts';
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
// biome-ignore lint/suspicious/noExplicitAny: options without participants suit a coordinator of any payloads
export interface AttachOptions<Payloads = any> extends RunDefaults {
  /** The name of the service, in the system and in its logs. @default 'transactions' */
  readonly name?: string;
  /** The participants that the caller expects, as in `start`. They are checked against the running ones, and type `run`. */
  readonly participants?: StartOptions<Payloads>['participants'];
}

/** The options of `start`. `nodes` or `processes` places the members of the decision log. */
export interface StartOptions<Payloads> extends Omit<AttachOptions, 'participants'>, DeploymentOptions {
  /** The participants by name. A name consists of letters, digits, `_` and `-`. */
  readonly participants: {
    readonly [Name in keyof Payloads]: ParticipantDefinition<Payloads[Name]> | PlacedParticipant<Payloads[Name]>;
  };
}

const NAME_DEFAULT = 'transactions';
const ATTACH_OPTIONS = [...Object.keys(RUN_DEFAULTS), 'participants'];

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
  const known = [...ATTACH_OPTIONS, ...PLACEMENT_OPTIONS, 'storage'];
  const name = serviceName('commit.start', options, known, NAME_DEFAULT);
  mustBeObject('participants', options.participants);
  const group = groupOf(name);
  const defaults = runOptionsOf(options, RUN_DEFAULTS);
  const all = Object.entries(options.participants).map(([self, given]) => placed(self, given, options));
  const local = all.filter(({ process }) => process === undefined || process === host.process);
  return await startService(system, { protocol: 'commit', group: name }, async (lifetime) => {
    const locations = new Map<NodeId, StoreLocation | null>();
    const log = await deploy(system, lifetime, options, {
      directories: all.map(({ self }) => participantPart(self)),
      hasLocalPart: local.length > 0,
      missing: local.length > 0 ? 'TROUPE_COMMIT_STORE_MISSING' : 'TROUPE_RAFT_STORE_MISSING',
      subject: COMMIT_SUBJECT,
      restore: (backup, part) => restoredParticipant(host, backup, part),
      async open(storageOf) {
        for (const { self } of local)
          locations.set(self, await prepareLog(host, group, self, storageOf(participantPart(self), true)));
      },
    });
    // The log has rejected a process that lost its disk, whose participants would have forgotten their votes.
    const refs = new Map<NodeId, ParticipantRef>();
    for (const { self, definition, node = host.node, process } of local) {
      const argument: ParticipantStart = { group, options: { self, location: locations.get(self) ?? null } };
      const where = { protocol: 'commit', node, isClustered: process !== undefined };
      // `spawnMember` is typed for cores, but reads only the group and the name.
      const ref = lifetime.own(await spawnMember(host, definition as never, argument as never, where));
      host.runsUserCode(ref);
      refs.set(self, ref as unknown as ParticipantRef);
    }
    watchStoreSize(lifetime, 'commit', options.storage);
    return new Coordinator<Payloads>(lifetime, log, { group, listed: all.map(({ self }) => self), refs }, defaults);
  });
}

/**
 * Opens another coordinator for a running service, from any thread or process. Closing it leaves the service running.
 * In an actor or an entity, pass `ctx` in each handler: the calls share one coordinator, which closes with its owner.
 *
 * @throws (rejects) TROUPE_OPTION_INVALID, also if a participant runs another definition,
 * TROUPE_COMMIT_PARTICIPANT_UNKNOWN, or TROUPE_RAFT_MEMBER_UNKNOWN if the service is not running
 */
export async function attach<Payloads = Record<string, unknown>>(
  owner: ClientOwner,
  options: AttachOptions<Payloads> = {},
): Promise<Coordinator<Payloads>> {
  const name = serviceName('commit.attach', options, ATTACH_OPTIONS, NAME_DEFAULT);
  const group = groupOf(name);
  const defaults = runOptionsOf(options, RUN_DEFAULTS);
  const { participants = {} } = options;
  mustBeObject('participants', participants);
  const expected = new Map(
    Object.entries(participants).map(([self, given]) => [self, placeOf(self, given).definition]),
  );
  const variant = [defaults, [...expected].map(([self, { key }]) => [self, key])];
  const coordinator = await attachService(owner, { protocol: 'commit', group: name, variant }, async (lifetime) => {
    const log = await attachLog(owner, lifetime);
    const refs = await findMembers<ParticipantRef>(lifetime.host, { protocol: 'commit', group });
    await findRestarting(lifetime.host, group, expected.keys(), refs);
    const opened = new Coordinator<Payloads>(lifetime, log, { group, listed: [], refs, expected }, defaults);
    opened.mustRunDefinitions();
    return opened;
  });
  // A participant may have been replaced since the coordinator was cached.
  coordinator.mustRunDefinitions();
  return coordinator;
}

function placed(
  name: string,
  given: unknown,
  { processes }: DeploymentOptions,
): PlacedParticipant<never> & { readonly self: NodeId } {
  const place = placeOf(name, given);
  if (processes === undefined ? place.process !== undefined : typeof place.process !== 'string') {
    const expected = "a process name if, and only if, 'processes' is given";
    throw optionInvalid(`participants.${name}.process`, expected, place.process);
  }
  return { ...place, self: name as NodeId };
}

function placeOf(name: string, given: unknown): PlacedParticipant<never> {
  const option = `participants.${name}`;
  if (!PARTICIPANT_NAME.test(name))
    throw optionInvalid("a participant's name", 'up to 64 letters, digits, _ and -', name);
  const place = (
    participantDefinitions.has(given as object) ? { definition: given } : given
  ) as PlacedParticipant<never>;
  if (!participantDefinitions.has(place?.definition))
    throw optionInvalid(option, 'the result of defineParticipant, or { definition, node, process }', given);
  mustHaveOnly(option, place, ['definition', 'node', 'process']);
  if (place.node !== undefined) mustBeName(`${option}.node`, place.node);
  return place;
}
