/** A system snapshot names each definition by its module URL. This module maps the URLs of modules that have moved. */

/** Matches a module of commit 7ebfb54d, which was part of the facade. */
const IN_FACADE = /\/troupe\/(?:src|dist)\/(raft\/client\/listener|machine-ids)\.[jt]s$/;
/** Matches a module of commit 0565a5db, in a checkout, in separate packages or in the self-contained package. */
const IN_SERVICES = /\/(?:packages|@troupe|troupe\/lib)\/services\/(?:src|dist)\/([a-z]+)\/(.+)\.[jt]s$/;
/** Matches the module of the actors of entities, in commits 0565a5db and 2e47acb2. */
const ENTITY_ACTORS =
  /\/(?:packages|@troupe|troupe\/lib)\/(?:services\/(?:src|dist)\/entity|entity\/(?:src|dist))\/actors\.[jt]s$/;
/** Splits this module's URL into the folder of all packages, the folder of a package's modules, and their extension. */
const HERE = /^(.*)\/snapshot\/(src|dist)\/service\/moved-modules(\.[jt]s)$/.exec(import.meta.url);

const PROTOCOLS: ReadonlySet<string> = new Set('commit dht lock membership paxos pbft raft saga'.split(' '));
const SERVICES: ReadonlySet<string> = new Set(['cache', 'entity', 'ids']);

/** Returns the current URL of a module of Troupe that has moved since release 0.1.0. Returns other URLs unchanged. */
export function currentModuleUrl(url: string): string {
  const moved = movedModule(url);
  if (moved === undefined || HERE === null) return url;
  const [, root, folder, extension] = HERE;
  return `${root}/${moved.id}/${folder}/${moved.path}${extension}`;
}

function movedModule(url: string): { readonly id: string; readonly path: string } | undefined {
  const [, early] = IN_FACADE.exec(url) ?? [];
  if (early === 'machine-ids') return { id: 'ids', path: early };
  if (early !== undefined) return { id: 'raft', path: 'service/client/listener' };
  if (/\/(?:packages|@troupe|troupe\/lib)\/replication\/(?:src|dist)\/groups\/presence\.[jt]s$/.test(url))
    return { id: 'service-kit', path: 'groups/presence' };
  if (ENTITY_ACTORS.test(url)) return { id: 'entity', path: 'sharding/actors' };
  const [, id = '', path = ''] = IN_SERVICES.exec(url) ?? [];
  if (PROTOCOLS.has(id)) return { id, path: `service/${path}` };
  return SERVICES.has(id) ? { id, path } : undefined;
}
