/** Gives the tables on a broadcast the checks and the clean stop of a state machine. A protocol may use several. */
import type { Context } from '@troupe/actors';
import { clusterSupports } from '@troupe/actors/internal';
import {
  type CheckedMember,
  type CheckRequest,
  compareSamples,
  ReplayCheck,
  type Sample,
  StateSamples,
  saveAtStop,
} from '@troupe/replication/internal';
import { clientHost } from '@troupe/service-kit';
import type { OpenStore, ServiceChecks } from '@troupe/service-kit/internal';
import type { HandlerRequest } from '../core/handlers.ts';
import { PART_REQUEST } from '../core/parts.ts';
import { findTable } from '../core/replicated.ts';
import { codeOf, type Table } from '../core/table/calls.ts';
import { SAVE, type TableLayer, tableHosts } from '../core/table/table-layer.ts';
import { digestOf } from './table-digest.ts';

type State = TableLayer['State'];
type Nested = { readonly parts: Record<string, Nested>; readonly layers: readonly [State] };

interface UsedTable {
  readonly table: Table;
  /** The names in `uses` that lead to the table. */
  readonly path: readonly string[];
}

/** Returns undefined for a core without tables. */
export function tableChecks(core: object): ServiceChecks | undefined {
  const tables = tablesIn(core, []);
  if (tables.length === 0) return undefined;
  return {
    companion(ctx, root, store) {
      const checks = new Map(tables.map((used) => [used.path.join('/'), attach(ctx, used, root as Nested, store)]));
      return {
        answer(request: (CheckRequest & { readonly table: string }) | undefined) {
          const own = request && checks.get(request.table);
          return own?.samples.answer(request) ?? own?.replay?.answer(request);
        },
        onApplied() {},
        stop() {
          for (const { samples, replay } of checks.values()) {
            samples.stop();
            replay?.stop();
          }
        },
      };
    },
    started(lifetime, refs, local) {
      for (const { path } of tables) {
        const table = path.join('/');
        const find = (id: string): CheckedMember | undefined => {
          const ref = refs.get(id);
          return (
            ref && {
              ask: { request: (request: object, options) => ref.ask.request({ ...request, table } as never, options) },
            }
          );
        };
        const members = { ids: () => refs.keys(), local: () => local, find };
        const request = path.reduceRight<HandlerRequest>(
          (inner, name) => ({ handler: PART_REQUEST, payload: { name, request: inner } }),
          { handler: SAVE, payload: null },
        );
        compareSamples(lifetime, members);
        saveAtStop(
          lifetime,
          members,
          async (ask) => (await ask<{ value?: true }>({ kind: 'request', request }))?.value === true,
        );
      }
    },
  };
}

function tablesIn(core: { readonly definition?: { readonly uses?: object } }, path: readonly string[]): UsedTable[] {
  const table = findTable(core);
  if (table !== undefined) return [{ table, path }];
  return Object.entries(core?.definition?.uses ?? {}).flatMap(([name, part]) => tablesIn(part, [...path, name]));
}

function attach(ctx: Context, { table, path }: UsedTable, root: Nested, store: OpenStore | undefined) {
  const [state] = path.reduce((outer, name) => outer.parts[name] as Nested, root).layers;
  const replay = store && new ReplayCheck(ctx, store, codeOf(table), ['results', ...path].join('/'));
  const samples = new StateSamples(ctx, () => sampleOf(state), ['state', ...path].join('/'));
  const host = clientHost(ctx);
  let writes = writesOf(state);
  tableHosts.set(state, {
    wall: () => Math.floor(host.wall()),
    isUpgraded: () => clusterSupports(ctx, '0.5'),
    holds: (time) => samples.holds(time),
    onCheckpoint: () => replay?.onSnapshot(),
    onResult(reply) {
      replay?.onResult(++writes, reply);
      samples.onChanged();
    },
    onRestored() {
      writes = writesOf(state);
      replay?.onRestored(writes);
      samples.onRestored();
    },
  });
  return { replay, samples };
}

const writesOf = ({ runs }: State): number => runs.values().reduce((sum, count) => sum + count, 0);

/** Without a total order, members can have run as many calls and yet different ones. */
function* sampleOf(state: State): Generator<void, Sample, void> {
  const latest = Array.from(state.replies, ([origin, kept]) => `${origin} ${[...kept.keys()].at(-1)}`);
  return { position: `${writesOf(state)} ${latest.sort()}`, state: yield* digestOf(state.data) };
}
