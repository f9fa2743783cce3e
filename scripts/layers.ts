import { join } from 'node:path';
import { ROOT, readJson } from './workspace.ts';

export const LAYERS_PATH = 'scripts/layers.json';

export interface Layer {
  readonly layer: string;
  /** Imports no `node:*`, no host's globals, and no package from outside that is not listed in `externals`. */
  readonly pure: boolean;
  /** Takes time, randomness and all else of the world from its host alone. */
  readonly timeless: boolean;
  readonly packages: readonly string[];
}

/** The architecture as data, from the ground up: imports go down only. */
export interface Architecture {
  readonly layers: readonly Layer[];
  /** Layers that lie below, and may not be imported nevertheless. */
  readonly refusals: readonly { readonly importers: readonly string[]; readonly layer: string; readonly why: string }[];
  /** Packages that may import these siblings and no other, even if it lies below. */
  readonly only: Readonly<Record<string, readonly string[]>>;
  /** What a pure package may import from npm. */
  readonly externals: Readonly<Record<string, readonly string[]>>;
  /** Paths on a timeless layer that are hosts, or for hosts alone: they may use Node. */
  readonly hosts: readonly string[];
  /** Globals of a host that such a package may use; a pure one does without where there are none. */
  readonly globals: Readonly<Record<string, readonly string[]>>;
}

export function readArchitecture(root: string = ROOT): Architecture {
  return readJson(join(root, LAYERS_PATH));
}

export function layerOf(architecture: Architecture, id: string): Layer | undefined {
  return architecture.layers.find((layer) => layer.packages.includes(id));
}

/** Why `importer` may not import `imported`, or undefined where it may. */
export function refusal(architecture: Architecture, importer: string, imported: string): string | undefined {
  const from = layerOf(architecture, importer);
  const to = layerOf(architecture, imported);
  if (from === undefined || to === undefined) return undefined;
  if (architecture.layers.indexOf(to) >= architecture.layers.indexOf(from))
    return `imports go down only: ${importer} is on ${from.layer}, ${imported} on ${to.layer}`;
  if (from.pure && !to.pure) return `${from.layer} is pure, and ${imported} is not`;
  const refused = architecture.refusals.find((rule) => rule.importers.includes(importer) && rule.layer === to.layer);
  if (refused !== undefined) return refused.why;
  const only = architecture.only[importer];
  if (only !== undefined && !only.includes(imported)) return `${importer} imports ${only.join(', ')} only`;
  return undefined;
}
