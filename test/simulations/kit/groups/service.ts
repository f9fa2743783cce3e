/** A service on `startMembers` whose members only load their stores. Its options cover those of the real protocols. */
import { defineActor } from '@troupe/actors';
import type { Volume } from '@troupe/actors/host';
import type { HeldPeers } from '@troupe/actors/internal';
import { type NodeId, TroupeError } from '@troupe/protocol';
import { Lifetime, listMember, type MembersPlan, pickPlacement, placementOf, startMembers } from '@troupe/service-kit';
import { type RecordKeeper, type RecordOptions, RestoredCounters } from '@troupe/service-kit/internal';
import type { LightProcess, Outcome } from '../light-process.ts';
import { NAMES, type Site, volumes } from '../site.ts';

export const GROUP = { protocol: 'model', group: 'g' } as const;
export const OTHER_MACHINE = 'TROUPE_RAFT_OTHER_MACHINE';
export const CORRUPT = 'TROUPE_STORAGE_CORRUPT';

export interface Options extends Pick<RecordOptions, 'faults' | 'olderCopies'> {
  readonly members: readonly NodeId[];
  readonly group?: string;
  readonly node?: string;
  readonly isInMemory?: boolean;
  readonly create?: boolean;
  readonly join?: boolean;
  readonly restore?: string | undefined;
  readonly hasCustomOpen?: boolean;
  readonly machine?: string;
  readonly acceptsMachine?: boolean;
  /** How many members a group on threads needs. By default, all. */
  readonly quorum?: number | undefined;
  /** Whether a lost store is replaced with an empty one, as in PBFT. */
  readonly bootstraps?: boolean;
}

export const ModelMember = defineActor(import.meta, 'ModelMember', {
  init: (_start: unknown) => ({}),
  on: { request: (_state, _request: unknown) => ({ status: { role: 'follower', leader: null, log: [] } }) },
});

const refill = async (volume: Volume): Promise<void> => write(volume, 'refilled');

export class Service {
  readonly process: LightProcess;
  readonly options: Options;
  /** The content of the store that each member has loaded. */
  readonly loaded: Map<NodeId, string> = new Map();
  /** A member without a position does not answer the request for it. */
  readonly positions: Map<NodeId, number> = new Map();
  onLoad: ((self: NodeId) => void) | undefined = undefined;
  replace: ((self: NodeId) => Promise<void>) | undefined = undefined;
  readonly #site: Site;
  readonly #lifetime: Lifetime;
  #record: RecordKeeper | undefined;

  /** @param name the name of the process, for a group across processes */
  constructor(site: Site, options: Options, name?: NodeId) {
    this.#site = site;
    this.process = site.launch(name);
    this.options = options;
    this.#lifetime = new Lifetime(this.process.host, GROUP.group);
  }

  get record(): RecordKeeper {
    return this.#record as RecordKeeper;
  }

  get running(): NodeId[] {
    return [...this.process.named.keys()].map((name) => idOf({ name })).sort();
  }

  get heldPeers(): HeldPeers | undefined {
    return ([...this.process.named.values()][0] as { heldPeers?: HeldPeers } | undefined)?.heldPeers;
  }

  async start(): Promise<Outcome<unknown>> {
    const [{ run }, { process }, holdsPrivateKeys] = [this.#site, this, this.#site.run.oneIn(2, 'private keys')];
    const outcome = await process.attempt(() => startMembers(this.#lifetime, { ...this.#plan(), holdsPrivateKeys }));
    if (outcome.value) {
      const { running, launcher, record } = outcome.value;
      run.expect('the started members', [...running.keys()].sort(), this.running);
      this.#record = record;
      this.replace = async (self) => void (await launcher.rebuild(self, refill));
    }
    const isClustered = process.name !== undefined;
    for (const start of process.named.values() as Iterable<object>)
      run.expect(
        'the argument of a member',
        ['holdsPrivateKeys' in start, 'peersKey' in start],
        [holdsPrivateKeys && isClustered, isClustered],
      );
    if (!isClustered)
      run.expect('the actors', process.resources.filter((each) => each.startsWith('actor')).length, process.named.size);
    if (outcome.error) await this.close();
    return outcome;
  }

  async close(): Promise<void> {
    await this.process.attempt(() => this.#lifetime.close());
    this.process.exit();
  }

  #plan(): MembersPlan<never> {
    const [{ host, name, drive }, { options }] = [this.process, this];
    const {
      members,
      group = GROUP.group,
      node = 'main',
      create = false,
      join = false,
      quorum,
      faults,
      olderCopies,
    } = options;
    const nodes = Object.fromEntries(members.map((self) => [self, node]));
    const restore =
      options.restore === undefined
        ? undefined
        : { file: 'backup', id: options.restore, counters: new RestoredCounters({}) };
    const record: RecordOptions = {
      faults,
      olderCopies,
      machine: { version: options.machine ?? 'v1', isAccepted: options.acceptsMachine === true, code: OTHER_MACHINE },
      joinedAfter: async ({ path }) => Number(await drive.read(`${path}/joined`)) || undefined,
    };
    return {
      ...GROUP,
      group,
      placement: placementOf(host, pickPlacement(name === undefined ? { nodes } : { processes: members, node })),
      storage: options.isInMemory ? 'memory' : { directory: 'data', create, join },
      volumes,
      openVolume: options.hasCustomOpen ? host.disk.openVolume : undefined,
      restore,
      record,
      definition: ModelMember as never,
      createStores: async (locations, origin, onDisk) => {
        this.#expectDurable(['.creating']);
        await onDisk.createAll(
          locations,
          undefined,
          origin,
          (volume) => restore && write(volume, `${restore.id}-${restore.counters.time}`),
        );
        this.#expectDurable(locations.map(({ self }) => `${self}/origin`));
      },
      optionsOf: (self, location) => {
        const path = `${options.hasCustomOpen ? '' : '/'}data/${self}`;
        this.#site.run.expect(
          'the path of a store',
          location?.path.replaceAll('\\', '/'),
          options.isInMemory ? undefined : path,
        );
        return { self } as never;
      },
      whenLoaded: (member) => this.#load(group, idOf(member)),
      positionOf: async (member) => this.positions.get(idOf(member)) ?? (await Promise.reject(new Error('busy'))),
      ...(quorum !== undefined && { canRunWith: (running) => running.length >= quorum }),
      refill: join ? (_self, volume) => refill(volume) : undefined,
      isUnused: options.bootstraps ? (volume) => volume.stores().length === 0 : undefined,
    };
  }

  async #load(cluster: string, self: NodeId): Promise<void> {
    const { host, drive } = this.process;
    if (this.options.isInMemory || this.options.hasCustomOpen) return;
    const path = `/data/${self}`;
    const { unsynced } = drive;
    if (this.options.join)
      this.#site.run.expect('whether a joining member has a store', await drive.disk.exists(path), true);
    const content = await volumes
      .on(host.disk)
      .use({ path, cluster, self }, undefined, (volume) => volume.stores().join());
    if (await host.disk.exists(`${path}/corrupt`)) throw new TroupeError(CORRUPT, 'The store is damaged.');
    if (content === 'refilled')
      this.#site.run.expect(
        'the unsynced parts of a new store',
        unsynced.filter((each) => [path, `${path}/origin`].includes(each)),
        [],
      );
    this.loaded.set(self, content);
    this.onLoad?.(self);
  }

  #expectDurable(suffixes: readonly string[]): void {
    const unsynced = this.process.drive.unsynced.filter((path) => suffixes.some((suffix) => path.endsWith(suffix)));
    this.#site.run.expect('the unsynced files', unsynced, []);
  }
}

const idOf = ({ name }: { readonly name: string | undefined }): NodeId => name?.split('/')[1] as NodeId;

/** The content of a volume is the name of its only store. */
const write = (volume: Volume, content: string): void =>
  void volume.open(content, { create: true }).write({ append: { from: 1, entries: [Uint8Array.of(0)] } });

/** Runs members of other groups in some processes. They would reject or mislead the group if it listened to them. */
export async function addOtherGroups(site: Site): Promise<void> {
  for (const name of [
    { ...GROUP, group: 'other' },
    { ...GROUP, protocol: 'other' },
  ]) {
    const self = site.run.pick('process', NAMES);
    const report = {
      self,
      origin: 'other',
      machine: 'other',
      progress: [],
      intents: [],
      running: { base: 0, runs: [] },
    };
    const receive = async (received: unknown) => site.run.expect('a report to another group', received, undefined);
    await listMember(site.launch(self).host, name, self, { report, receive });
  }
}
