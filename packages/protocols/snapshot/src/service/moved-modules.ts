/** A system snapshot names each definition by its module URL. This module maps the URLs of modules that have moved. */

/** Matches a module of commit 7ebfb54d, which was part of the facade. */
const IN_FACADE = /\/troupe\/(?:src|dist)\/(raft\/client\/listener|machine-ids)\.[jt]s$/;
/** Matches a module of commit 0565a5db, in a checkout, in separate packages or in the self-contained package. */
const IN_SERVICES = /\/(?:packages|@troupe|troupe\/lib)\/services\/(?:src|dist)\/([a-z]+)\/(.+)\.[jt]s$/;
/** Matches the module of the actors of entities, in commits 0565a5db and 2e47acb2. */
const ENTITY_ACTORS =
  /\/(?:packages|@troupe|troupe\/lib)\/(?:services\/(?:src|dist)\/entity|entity\/(?:src|dist))\/actors\.[jt]s$/;
/** Matches a module in a checkout. Packages were in no groups up to release 0.5, and some were in others in 0.6. */
const IN_CHECKOUT = /^(.*\/packages)\/(?:building-blocks\/|more-protocols\/|testing\/)?([a-z-]+)\/src\/(.+)\.ts$/;
/** Splits this module's URL into the folder of all packages, the folder of a package's modules, and their extension. */
const HERE = /^(.*?)(?:\/protocols(?=\/snapshot\/src\/))?\/snapshot\/(src|dist)\/service\/moved-modules(\.[jt]s)$/.exec(
  import.meta.url,
);

const PROTOCOLS: ReadonlySet<string> = new Set('commit dht lock membership paxos pbft raft saga'.split(' '));
const SERVICES: ReadonlySet<string> = new Set(['cache', 'entity', 'ids']);
/** The folders of a checkout's groups, with the packages that release 0.6 had. */
const GROUPS: Readonly<Record<string, string>> = {
  '/foundation': 'protocol clocks quorum hash-ring state-machine',
  '/runtime': 'actors threads codec cluster nats postgres storage',
  '/testing': 'sim check bench',
  '/building-blocks': 'replication service-kit ids membership',
  '/protocols': 'raft pbft snapshot dht',
  '/more-protocols': 'paxos broadcast commit lock saga cache',
  '': 'compose',
  '/applications': 'durable entity queue workflow web langgraph',
  '/tools': 'cli inspector telemetry bundler services simulations',
};
const groupOf = (id: string): string | undefined =>
  Object.keys(GROUPS).find((group) => GROUPS[group]?.split(' ').includes(id));

/** Returns the current URL of a module of Troupe that has moved since release 0.1.0. Returns other URLs unchanged. */
export function currentModuleUrl(url: string): string {
  const moved = movedModule(url);
  if (moved === undefined || HERE === null) return url;
  const [, root, folder, extension] = HERE;
  const group = folder === 'src' ? groupOf(moved.id) : '';
  return `${root}${group}/${moved.id}/${folder}/${moved.path}${extension}`;
}

/** Like `currentModuleUrl`, but only for the packages of this checkout that have changed their group. */
export const currentCheckoutUrl = (url: string): string => (inThisCheckout(url) ? currentModuleUrl(url) : url);

function movedModule(url: string): { readonly id: string; readonly path: string } | undefined {
  const [, early] = IN_FACADE.exec(url) ?? [];
  if (early === 'machine-ids') return { id: 'ids', path: early };
  if (early !== undefined) return { id: 'raft', path: 'service/client/listener' };
  if (/\/(?:packages|@troupe|troupe\/lib)\/replication\/(?:src|dist)\/groups\/presence\.[jt]s$/.test(url))
    return { id: 'service-kit', path: 'groups/presence' };
  if (ENTITY_ACTORS.test(url)) return { id: 'entity', path: 'sharding/actors' };
  const [, id = '', path = ''] = IN_SERVICES.exec(url) ?? [];
  if (PROTOCOLS.has(id)) return { id, path: `service/${path}` };
  return SERVICES.has(id) ? { id, path } : inThisCheckout(url);
}

/** An application may have a folder `packages/raft` of its own, so only modules of this checkout are mapped. */
function inThisCheckout(url: string): { readonly id: string; readonly path: string } | undefined {
  const [, root, id = '', path = ''] = IN_CHECKOUT.exec(url) ?? [];
  return root === HERE?.[1] && groupOf(id) !== undefined ? { id, path } : undefined;
}
