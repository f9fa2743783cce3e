/** A process starts among peers that use its store or a copy, and repeats its proof while they change. */
import type { HostSettings } from '../../../packages/entity/src/routing/protocol.ts';
import type { Peers } from '../../../packages/entity/src/sharding/peers.ts';
import { StoreProof, WITNESSES_MAX } from '../../../packages/entity/src/sharding/store-proof.ts';
import type { OpenEntityStore } from '../../../packages/entity/src/store/entity-store.ts';
import { memoryStore } from '../../../packages/entity/src/store/memory-store.ts';
import type { Bench } from './bench.ts';

const SETTINGS = { kind: 'entity', namespace: 'entity', name: 'entities' } as HostSettings;
const OTHER_STORE = 'TROUPE_STORAGE_OWNER';
const READ_ONLY = 'The role cannot write.';

function drawPeer(bench: Bench, store: OpenEntityStore) {
  const [sees, owns] = [bench.pick('sees the store', [true, true, false, undefined]), bench.oneIn(2, 'owns shards')];
  const witness = new StoreProof(bench.kernel(), sees ? store : memoryStore(), SETTINGS, 'other');
  const changed = ({ proof }: { readonly proof: string }) =>
    sees === undefined ? Promise.reject(new Error('There is no answer.')) : witness.sees(proof);
  const status = {
    hosts: [{ leases: owns ? [[0, 1]] : [] }],
    catalogue: bench.oneIn(6, 'release 0.3') ? undefined : {},
    cannotHost: bench.oneIn(6, 'broken'),
    store: bench.pick('tables', ['same', 'same', 'same', 'other', undefined]),
  };
  return { sees, owns, status, isInContact: !bench.oneIn(5, 'away'), ref: { ask: { changed } } };
}

async function startOnce(bench: Bench): Promise<void> {
  const kind = bench.pick('store', ['custom', 'custom', 'postgres', 'postgres', 'raft', 'fixed types']);
  const [role, isReadOnly] = [bench.pick('role', ['host', 'host', 'client']), bench.oneIn(5, 'read-only')];
  const store = {
    ...memoryStore(),
    acceptsAnyType: kind !== 'fixed types',
    ...(kind === 'raft' && { group: {} }),
    ...(kind === 'postgres' && { staging: { target: { token: 'same' } } }),
    ...(isReadOnly && { save: () => Promise.reject(new Error(READ_ONLY)) }),
  } as OpenEntityStore;
  const proof = new StoreProof(bench.kernel(), store, SETTINGS, 'own');
  let [isDone, isInDoubt] = [false, false];

  /** One owner of shards must see the proof. If there is none, all peers must. */
  function predict(all: readonly ReturnType<typeof drawPeer>[], haveAnswered: boolean): string | undefined {
    const tables = all.map(({ status }) => status.store);
    if (kind === 'postgres' && tables.includes('other') && !tables.includes('same')) return OTHER_STORE;
    const writes = kind === 'postgres' || (kind === 'custom' && role === 'host');
    const able = all.filter(({ status }) => writes && status.catalogue && !status.cannotHost);
    if (isReadOnly && role === 'host' && able.length > 0) return READ_ONLY;
    const owners = able.filter(({ owns, isInContact }) => owns && isInContact).slice(0, WITNESSES_MAX.value);
    const answers = (owners.length > 0 ? owners : able).map(({ sees }) => isReadOnly || sees);
    isInDoubt = !answers[owners.length > 0 ? 'some' : 'every'](Boolean);
    isDone = haveAnswered && !isInDoubt;
    return isInDoubt && answers.includes(false) ? OTHER_STORE : undefined;
  }

  async function check(): Promise<void> {
    const all = Array.from({ length: bench.pick('peers', [0, 1, 2, 2, 4]) }, () => drawPeer(bench, store));
    const peers = {
      all,
      cluster: { role },
      haveAnswered: bench.oneIn(3, 'all have answered'),
      unlessGone: (_ref: unknown, answer: unknown) => answer,
    };
    const expected = isDone ? undefined : predict(all, peers.haveAnswered);
    const outcome = await proof.check(peers as unknown as Peers).catch(({ code, message }) => code ?? message);
    bench.expect(`the proof of a ${role} on the store '${kind}'`, [outcome, proof.isInDoubt], [expected, isInDoubt]);
  }
  await bench.perform(4, { check }, async () =>
    bench.expect('the records of proofs', await store.keys('#proof', undefined, 1), []),
  );
}

export async function proveStore(bench: Bench): Promise<void> {
  for (let starts = 0; starts < 8; starts++) await startOnce(bench);
}
