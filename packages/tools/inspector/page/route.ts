/** The view and its selections are in the URL's fragment, such as `#/actors?sort=depth`. */

import { useEffect, useState } from 'preact/hooks';
import type { Params } from '../src/answers.ts';

export interface Route {
  readonly view: string;
  readonly params: Params;
}

export function encode(params: Params): string {
  const given = Object.entries(params).filter((entry): entry is [string, string] => entry[1] !== undefined);
  return new URLSearchParams(given).toString();
}

export function readRoute(): Route {
  const [view, query] = location.hash.replace(/^#\/?/, '').split('?');
  return { view: view || 'overview', params: Object.fromEntries(new URLSearchParams(query)) };
}

/** Returns the link to a view of the selected process. */
export function linkTo(view: string, params: Params = {}): string {
  const query = encode({ process: readRoute().params['process'], ...params });
  return `#/${view}${query && `?${query}`}`;
}

/** Returns the link to the current view with other parameters. An undefined value removes a parameter. */
export function linkWith(changes: Params): string {
  const { view, params } = readRoute();
  return linkTo(view, { ...params, ...changes });
}

/** Changes parameters without a new entry in the browser's history. */
export const update = (changes: Params): void => location.replace(linkWith(changes));

export function useRoute(): Route {
  const [route, setRoute] = useState(readRoute);
  useEffect(() => {
    const onChange = (): void => setRoute(readRoute());
    addEventListener('hashchange', onChange);
    onChange();
    return () => removeEventListener('hashchange', onChange);
  }, []);
  return route;
}
