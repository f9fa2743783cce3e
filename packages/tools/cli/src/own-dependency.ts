/** Troupe is not on a registry, so a new project installs it from the same place as the copy that wrote the project. */

import { existsSync, readFileSync } from 'node:fs';
import { dirname, isAbsolute, join, resolve, sep } from 'node:path';
import { decodeText } from '@troupe/protocol/internal';
import { isClone } from './own-tarball.ts';

type Dependencies = Readonly<Record<string, string>>;

/**
 * Returns the source of this copy in npm's notation, or undefined if it is unknown.
 *
 * @param given A source that the user has chosen instead.
 * @param folder The folder of this module.
 */
export function ownDependency(given?: string, folder: string = import.meta.dirname): string | undefined {
  if (given !== undefined) return withAbsolutePath(given, process.cwd());
  const parts = folder.split(sep);
  if (!parts.includes('node_modules')) {
    const clone = resolve(folder, '../../../..');
    return isClone(clone) ? `file:${clone}` : undefined;
  }
  // From a Git URL, npx installs the package under the name of the workspace.
  const installedAs = parts[parts.lastIndexOf('node_modules') + 1] as string;
  for (let project = folder; project !== dirname(project); project = dirname(project)) {
    const dependencies = dependenciesOf(project);
    const source = dependencies[installedAs] ?? dependencies['troupe'];
    if (source !== undefined) return withAbsolutePath(source, project);
  }
  return undefined;
}

function dependenciesOf(project: string): Dependencies {
  const path = join(project, 'package.json');
  if (!existsSync(path)) return {};
  const manifest = JSON.parse(decodeText(readFileSync(path))) as Record<string, Dependencies | undefined>;
  return { ...manifest['devDependencies'], ...manifest['dependencies'] };
}

/** A relative path would lead elsewhere from the new project. */
function withAbsolutePath(source: string, base: string): string {
  const isUrl = /^[\w+]+:\/\//.test(source);
  const isPath = !isUrl && (isAbsolute(source) || /^file:|^\.|\.tgz$/.test(source));
  return isPath ? `file:${resolve(base, source.replace(/^file:/, ''))}` : source;
}
