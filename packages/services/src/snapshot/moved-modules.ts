/** A system snapshot names each definition by its module URL. This table maps the URLs of modules that have moved. */

const MOVED: readonly (readonly [released: RegExp, current: URL])[] = [
  [/\/troupe\/(src|dist)\/raft\/client\/listener\.[jt]s$/, new URL('../raft/client/listener.ts', import.meta.url)],
  [/\/troupe\/(src|dist)\/machine-ids\.[jt]s$/, new URL('../ids/machine-ids.ts', import.meta.url)],
];

/** Returns the current URL of a module of Troupe that has moved since release 0.1.0. Returns other URLs unchanged. */
export function currentModuleUrl(url: string): string {
  return MOVED.find(([released]) => released.test(url))?.[1].href ?? url;
}
