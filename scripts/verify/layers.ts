import { join } from 'node:path';
import { ROOT, readJson, splitSourcePath } from '../workspace.ts';

export const LAYERS_PATH = 'scripts/verify/layers.json';

export interface Layer {
  readonly layer: string;
  /** Whether the layer may not use `node:*`, host globals, or npm packages other than those in `externals`. */
  readonly pure: boolean;
  /** Whether the layer must get time, randomness and all I/O from its host. */
  readonly timeless: boolean;
  /**
   * The folders below `src/` that run on a host. They are exempt from `pure` and `timeless`, and the
   * rest of the package, its core, may not import them.
   */
  readonly hosted?: readonly string[];
  readonly packages: readonly string[];
}

/** The parts of one layer inside a package, each with its path prefixes below `src/`. */
export type InnerLayer = Readonly<Record<string, readonly string[]>>;

/** The layering rules. Layers are listed from the bottom up, and may import only lower layers. */
export interface Architecture {
  /** The folders in `packages/`, in order. A package imports only from its own group and from earlier ones. */
  readonly groups: readonly string[];
  readonly layers: readonly Layer[];
  /** Lower layers that certain packages still may not import. */
  readonly refusals: readonly { readonly importers: readonly string[]; readonly layer: string; readonly why: string }[];
  /** Packages that may import only the listed siblings. */
  readonly only: Readonly<Record<string, readonly string[]>>;
  /** The layers inside a package, from the bottom up. A file belongs to the part with the longest matching prefix. */
  readonly inner: Readonly<Record<string, readonly InnerLayer[]>>;
  /** The npm packages that each pure package may import. */
  readonly externals: Readonly<Record<string, readonly string[]>>;
  /** Paths in a `timeless` layer that are host code, and so may use Node.js APIs. */
  readonly hosts: readonly string[];
  /** The host globals that each package may use. A pure package must also work without them. */
  readonly globals: Readonly<Record<string, readonly string[]>>;
}

export function readArchitecture(root: string = ROOT): Architecture {
  return readJson(join(root, LAYERS_PATH));
}

export function layerOf(architecture: Architecture, id: string): Layer | undefined {
  return architecture.layers.find((layer) => layer.packages.includes(id));
}

/** Returns the layer of a file in `packages/`, with the rules that apply to its folder. */
export function layerOfFile(architecture: Architecture, path: string): Layer | undefined {
  const { id = '', module = '' } = splitSourcePath(path) ?? {};
  const layer = layerOf(architecture, id);
  const isHosted = layer?.hosted?.some((folder) => module.startsWith(folder)) === true;
  return layer !== undefined && isHosted ? { ...layer, pure: false, timeless: false } : layer;
}

/** Only the simulator, simulations and the layers above all services may load the simulator. */
const SIMULATOR_USERS: ReadonlySet<string> = new Set(['sim', 'simulations', 'cli', 'troupe', 'inspector']);
const isSimulation = (path: string): boolean => /\/(sim\/src|src\/sim)\//.test(path);

/** Returns why one shipped file may not import another, of any package, or undefined if it may. */
export function folderRefusal(architecture: Architecture, importer: string, imported: string): string | undefined {
  const from = layerOfFile(architecture, importer);
  if (from?.pure === true && layerOfFile(architecture, imported)?.pure === false)
    return `a core is pure, and ${imported} is not`;
  if (isSimulation(imported) && !isSimulation(importer) && !SIMULATOR_USERS.has(splitSourcePath(importer)?.id ?? ''))
    return `only sim/ may import ${imported}, so that a service does not load the simulator`;
  return undefined;
}

/** Returns why `importer` may not import `imported`, or undefined if it may. */
export function refusal(architecture: Architecture, importer: string, imported: string): string | undefined {
  const from = layerOf(architecture, importer);
  const to = layerOf(architecture, imported);
  if (from === undefined || to === undefined) return undefined;
  if (architecture.layers.indexOf(to) >= architecture.layers.indexOf(from))
    return `imports go down only: ${importer} is in the ${from.layer} layer, ${imported} in the ${to.layer} layer`;
  const refused = architecture.refusals.find((rule) => rule.importers.includes(importer) && rule.layer === to.layer);
  if (refused !== undefined) return refused.why;
  const only = architecture.only[importer];
  if (only !== undefined && !only.includes(imported)) return `${importer} imports ${only.join(', ')} only`;
  return undefined;
}

/** Returns why the package in one folder may not import that in another, or undefined if it may. */
export function groupRefusal({ groups }: Architecture, importer: string, imported: string): string | undefined {
  const [from = '', to = ''] = [importer, imported].map((folder) => folder.split('/')[1]);
  if (groups.indexOf(to) <= groups.indexOf(from)) return undefined;
  return `a group imports only earlier groups, and ${to} comes after ${from}`;
}

/** Returns why one file of a package may not import another, or undefined if it may. Paths are relative to `src/`. */
export function innerRefusal(layers: readonly InnerLayer[], importer: string, imported: string): string | undefined {
  const from = partOf(layers, importer);
  const to = partOf(layers, imported);
  if (from === undefined || to === undefined || from.name === to.name || to.level < from.level) return undefined;
  return `${from.name} may not import ${to.name} (${imported}): imports go down only, also for types`;
}

function partOf(layers: readonly InnerLayer[], path: string): { name: string; level: number } | undefined {
  return layers
    .flatMap((parts, level) =>
      Object.entries(parts).flatMap(([name, prefixes]) => prefixes.map((prefix) => ({ name, level, prefix }))),
    )
    .filter(({ prefix }) => path.startsWith(prefix))
    .sort((a, b) => b.prefix.length - a.prefix.length)[0];
}
