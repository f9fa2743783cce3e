/** Requests to the server. A view polls only while it is shown and its tab is visible. */

import { useEffect, useState } from 'preact/hooks';
import type { Params } from '../src/answers.ts';
import { encode, readRoute } from './route.ts';

const token = new URLSearchParams(location.search).get('token') ?? '';
const TIMEOUT = 20_000;

export const diagramUrl = (id: string, theme: string): string => `diagram?${encode({ id, theme, token })}`;

/** The subject of a request does not exist. */
class NotFound extends Error {}

/** Sends a request about the selected process, unless `params` names another. */
export async function request<T>(method: 'GET' | 'POST', name: string, params: Params): Promise<T> {
  const url = `api/${name}?${encode({ process: readRoute().params['process'], ...params })}`;
  const init = { method, headers: { authorization: `Bearer ${token}` }, signal: AbortSignal.timeout(TIMEOUT) };
  const response = await fetch(url, init).catch(() => {
    throw new Error('The program does not answer.');
  });
  const body = await response.json().catch(() => {
    // A proxy in front of a stopped program sends its own error page.
    throw new Error(`The program does not answer (HTTP ${response.status}).`);
  });
  if (!response.ok) throw new (response.status === 404 ? NotFound : Error)(body.error);
  return body;
}

/** The latest answer, unless its subject is gone, and the error of the latest request if it failed. */
export interface Polled<T> {
  readonly data?: T | undefined;
  readonly error?: string;
}

/** Repeats a query. After a slow answer it waits longer, so that a large system spends little of its time on it. */
export function usePoll<T>(name: string, params: Params, interval = 1_000, backoff = 4): Polled<T> {
  const [polled, setPolled] = useState<Polled<T>>({});
  useEffect(() => {
    let isActive = true;
    let timer: ReturnType<typeof setTimeout> | undefined;
    const poll = async (): Promise<void> => {
      const begin = performance.now();
      if (!document.hidden)
        await request<T>('GET', name, params).then(
          (data) => isActive && setPolled({ data }),
          (error: Error) =>
            isActive &&
            setPolled(({ data }) => ({ data: error instanceof NotFound ? undefined : data, error: error.message })),
        );
      const delay = Math.min(5_000, Math.max(interval, backoff * (performance.now() - begin)));
      if (isActive) timer = setTimeout(poll, delay);
    };
    void poll();
    return () => {
      isActive = false;
      clearTimeout(timer);
    };
  }, [name, encode(params)]);
  return polled;
}
