/** Finds the package that a file belongs to. */

import { existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { decodeText } from '@troupe/protocol/internal';

interface Manifest {
  readonly name?: string;
  readonly peerDependencies?: Readonly<Record<string, string>>;
}

const manifests = new Map<string, Manifest>();

/** Returns the nearest package.json above `path`, or an empty manifest. */
export function owningPackage(path: string): Manifest {
  const folder = dirname(path);
  if (folder === path) return {};
  return manifests.get(folder) ?? read(folder);
}

function read(folder: string): Manifest {
  const file = join(folder, 'package.json');
  const manifest = existsSync(file) ? parse(file) : owningPackage(folder);
  manifests.set(folder, manifest);
  return manifest;
}

/** The bundler reports a malformed manifest if it matters. */
function parse(file: string): Manifest {
  try {
    return (JSON.parse(decodeText(readFileSync(file))) as Manifest | null) ?? {};
  } catch {
    return {};
  }
}
