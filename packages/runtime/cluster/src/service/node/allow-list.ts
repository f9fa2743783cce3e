/** The definitions and topics that other processes may reach, with the names by which the cluster knows them. */

import { actorError, type ClusterDefinitions, clause, type Host, optionInvalid, plainError } from '@troupe/actors';

/** A listed definition. It is plain data, so threads enforce the list without loading any definition. */
export interface Allowed {
  /** The name in the cluster. Unlike `key`, it does not depend on where the module is installed. */
  readonly name: string;
  readonly key: string;
  readonly kinds: readonly string[];
  readonly streams: readonly number[];
}

export class AllowList {
  private readonly keys = new Map<string, Allowed>();
  private readonly names = new Map<string, Allowed>();

  get entries(): Allowed[] {
    return [...this.keys.values()];
  }

  byKey(key: string): Allowed | undefined {
    return this.keys.get(key);
  }

  byName(name: string): Allowed | undefined {
    return this.names.get(name);
  }

  /** A definition that is already listed keeps its name. @throws TROUPE_OPTION_INVALID if the name is taken */
  add(entry: Allowed): void {
    if (this.keys.has(entry.key)) return;
    const other = this.names.get(entry.name);
    if (other !== undefined)
      throw actorError(
        'TROUPE_OPTION_INVALID',
        `Cannot list ${entry.key} as '${entry.name}': ${other.key} has that name in the cluster. Rename one of them.`,
        { option: 'definitions', name: entry.name },
      );
    this.keys.set(entry.key, entry);
    this.names.set(entry.name, entry);
  }
}

/** The run-time form of a definition. */
interface Definition {
  readonly name: string;
  readonly interface: Omit<Allowed, 'name'>;
}

const isDefinition = (value: unknown): value is Definition =>
  typeof (value as Partial<Definition> | undefined)?.interface?.key === 'string';

/** A topic is an object with only a name. */
const isTopic = (value: unknown): value is { readonly name: string } =>
  typeof (value as { name?: unknown } | undefined)?.name === 'string' && Object.keys(value as object).join() === 'name';

/** @throws TROUPE_OPTION_INVALID */
export function allowedOf(definition: unknown, name?: string): Allowed {
  if (!isDefinition(definition)) throw optionInvalid('the definition', 'one made by defineActor', definition);
  if (name !== undefined && (typeof name !== 'string' || name === ''))
    throw optionInvalid('the name of the definition', 'a non-empty string', name);
  const { key, kinds, streams } = definition.interface;
  return { name: name ?? definition.name, key, kinds, streams };
}

/**
 * Interprets the `definitions` option. A module may have other exports, which are ignored.
 *
 * @throws (rejects) TROUPE_OPTION_INVALID, TROUPE_MODULE_LOAD
 */
export async function readDefinitions(
  definitions: ClusterDefinitions | undefined = [],
  importModule: Host['load'],
): Promise<{ readonly allowed: AllowList; readonly topics: ReadonlySet<string> }> {
  if (typeof definitions !== 'object' || definitions === null || isDefinition(definitions))
    throw optionInvalid(
      'definitions',
      'a list of definitions and topics, a module, or the URL of a module',
      definitions,
    );
  const source = definitions instanceof URL ? await load(definitions.href, importModule) : definitions;
  const [allowed, topics] = [new AllowList(), new Set<string>()];
  for (const value of Object.values(source) as unknown[]) {
    // A replicated state machine holds the definition of its members in `core`.
    const definition = (value as { core?: unknown } | undefined)?.core;
    if (isDefinition(value)) allowed.add(allowedOf(value));
    else if (isDefinition(definition)) allowed.add(allowedOf(definition));
    else if (isTopic(value)) topics.add(value.name);
    else if (Array.isArray(source)) throw optionInvalid('each entry of definitions', 'a definition or a topic', value);
  }
  return { allowed, topics };
}

async function load(url: string, importModule: Host['load']): Promise<object> {
  try {
    return (await importModule(url)) as object;
  } catch (error) {
    const message = `Cannot import the definitions from ${url}: ${clause(plainError(error).message)}.`;
    throw actorError('TROUPE_MODULE_LOAD', message, { url }, error);
  }
}
