/** Finds the results of `protocol` and `replicated` within a core, through `uses` and `withSnapshots`. */
import type { AnyShape } from '@troupe/protocol';
import { findProgram } from './protocol.ts';
import { findTable } from './replicated.ts';
import type { Program } from './state.ts';
import type { HostedTable } from './table/table-layer.ts';

type State = AnyShape['State'];
type Durable = AnyShape['Durable'];

/** It has either a table or a program. */
export interface NestedCore {
  readonly table?: HostedTable;
  readonly program?: Program;
  /** The names in `uses` that lead to it. */
  readonly path: readonly string[];
  /** Returns the state of its member or table layer, from that of the outermost core. */
  readonly stateIn: (root: State) => State;
  /** Returns the state of a table's broadcast. */
  readonly broadcastIn?: (root: State) => State;
  /** Returns its durable state, if it has any, from that of the outermost core. */
  readonly durableIn: (root: Durable) => Durable;
}

/** The outermost comes first. */
export function nestedCores(
  core: object,
  path: string[] = [],
  stateIn: NestedCore['stateIn'] = (root) => root,
  durableIn: NestedCore['durableIn'] = (root) => root,
): NestedCore[] {
  const inner = (core as { readonly withoutSnapshots?: object } | undefined)?.withoutSnapshots;
  if (inner !== undefined)
    return nestedCores(
      inner,
      path,
      (root) => stateIn(root).core,
      (root) => durableIn(root)?.core,
    );
  const table = findTable(core);
  const layerIn =
    (at: number): NestedCore['stateIn'] =>
    (root) =>
      stateIn(root).layers[at];
  if (table !== undefined) return [{ table, path, stateIn: layerIn(0), broadcastIn: layerIn(1), durableIn }];
  const program = findProgram(core);
  if (program === undefined) return [];
  const parts = Object.entries(program.parts).flatMap(([name, part]) =>
    nestedCores(
      part,
      [...path, name],
      (root) => stateIn(root).parts[name],
      (root) => durableIn(root)?.parts?.[name],
    ),
  );
  return [{ program, path, stateIn, durableIn }, ...parts];
}
