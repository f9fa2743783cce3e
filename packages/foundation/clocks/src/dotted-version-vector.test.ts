import { type NodeId, nodeId } from '@troupe/protocol';
import { repetitions } from '@troupe/test/repetitions';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  contextOf,
  emptyVersions,
  isSuperseded,
  siblingsOf,
  syncVersions,
  type VersionSet,
  writeVersion,
} from './dotted-version-vector.ts';
import type { Vector } from './vector-clock.ts';

const servers = ['a', 'b', 'c'].map(nodeId);

/** What a client last read: the vector, and the versions that the oracle knew. */
interface Reading {
  readonly context: Vector;
  readonly versions: ReadonlySet<number>;
}

/** A server's versions, beside an oracle that maps every known version to the versions that its writer had read. */
class Replica {
  private store = emptyVersions<number>();
  private readonly history = new Map<number, ReadonlySet<number>>();

  read(): Reading {
    return { context: contextOf(this.store), versions: new Set(this.history.keys()) };
  }

  write(server: NodeId, { context, versions }: Reading, version: number): void {
    this.store = writeVersion(this.store, context, server, version);
    // Versions that the client read but this server has not seen are superseded immediately.
    for (const read of versions) if (!this.history.has(read)) this.history.set(read, new Set());
    this.history.set(version, versions);
  }

  sync(from: Replica): void {
    this.store = syncVersions(this.store, from.store);
    for (const [version, past] of from.history) this.history.set(version, past);
  }

  check(): void {
    const superseded = new Set([...this.history.values()].flatMap((past) => [...past]));
    const current = [...this.history.keys()].filter((version) => !superseded.has(version));
    expect(siblingsOf(this.store).sort()).toEqual(current.sort());
  }
}

const steps = fc.array(
  fc.oneof(
    fc.record({ kind: fc.constant('read' as const), client: fc.nat(2), server: fc.nat(2) }),
    fc.record({ kind: fc.constant('write' as const), client: fc.nat(2), server: fc.nat(2) }),
    fc.record({ kind: fc.constant('sync' as const), from: fc.nat(2), server: fc.nat(2) }),
  ),
  { maxLength: 40 },
);

describe('dotted version vectors', () => {
  it('keep exactly the versions that no writer had read before writing', async () => {
    await fc.assert(
      fc.property(steps, (taken) => {
        const replicas = servers.map(() => new Replica());
        const clients = [0, 1, 2].map((): Reading => ({ context: new Map(), versions: new Set() }));
        for (const [version, step] of taken.entries()) {
          const replica = replicas[step.server] as Replica;
          if (step.kind === 'sync') replica.sync(replicas[step.from] as Replica);
          else if (step.kind === 'read') clients[step.client] = replica.read();
          else replica.write(servers[step.server] as NodeId, clients[step.client] as Reading, version);
          replica.check();
        }
      }),
      { numRuns: repetitions(2_000) },
    );
  });

  it('leave one version if every writer reads first, on any server', () => {
    let store = emptyVersions<number>();
    for (let i = 0; i < 100; i++)
      store = writeVersion(store, contextOf(store), servers[i % 3] as (typeof servers)[number], i);
    expect(siblingsOf(store)).toEqual([99]);
    expect(store.size).toBe(3);
  });

  it('keep two concurrent writes through the same server as siblings', () => {
    const base = writeVersion(emptyVersions<string>(), new Map(), servers[0] as (typeof servers)[number], 'base');
    const read = contextOf(base);
    const first = writeVersion(base, read, servers[0] as (typeof servers)[number], 'mine');
    const both = writeVersion(first, read, servers[0] as (typeof servers)[number], 'yours');
    expect(siblingsOf(both).sort()).toEqual(['mine', 'yours']);
    expect([isSuperseded(base, both), isSuperseded(both, base)]).toEqual([true, false]);
  });

  it('merge commutatively, associatively and idempotently', async () => {
    await fc.assert(
      fc.property(steps, (taken) => {
        const stores: VersionSet<number>[] = servers.map(() => emptyVersions());
        taken.forEach((step, index) => {
          if (step.kind !== 'write') return;
          const server = stores[step.server] as VersionSet<number>;
          const context = step.client === 0 ? new Map() : contextOf(stores[step.client] as VersionSet<number>);
          stores[step.server] = writeVersion(server, context, servers[step.server] as (typeof servers)[number], index);
        });
        const [a, b, c] = stores as [VersionSet<number>, VersionSet<number>, VersionSet<number>];
        const sorted = (set: VersionSet<number>) => siblingsOf(set).sort((x, y) => x - y);
        expect(sorted(syncVersions(a, b))).toEqual(sorted(syncVersions(b, a)));
        expect(sorted(syncVersions(syncVersions(a, b), c))).toEqual(sorted(syncVersions(a, syncVersions(b, c))));
        expect(syncVersions(a, a)).toEqual(a);
      }),
    );
  });
});
