/** Reads saved entities from their store. It activates none. */

import type { BareKernel } from '@troupe/actors/host';
import type { Entities } from '@troupe/entity';
import { type EntityDetail, type EntityList, PAGE_SIZE, type Params } from '../answers.ts';
import { RequestError } from '../errors.ts';
import { oneOf, required } from '../params.ts';
import { shown } from '../preview.ts';
import { handleOf, LIMITS } from './services.ts';

const REMINDERS_MAX = 100;

/** Lists the keys that begin with `search`. */
export async function listEntities(kernel: BareKernel, params: Params): Promise<EntityList> {
  const entities = handleOf<Entities>(kernel, params, ['entity']);
  const types = await entities.savedTypes(LIMITS);
  if (types.length === 0) return { types, type: null, rows: [], next: null };
  const type = oneOf(params, 'type', types);
  const { search = '', after } = params;
  const [page, exact] = await Promise.all([
    entities.savedKeys(type, after ?? search, LIMITS),
    after === undefined ? entities.saved(type, search, LIMITS) : undefined,
  ]);
  const keys = [...(exact === undefined ? [] : [search]), ...page.keys.filter((key) => key.startsWith(search))];
  const rows = keys.slice(0, PAGE_SIZE);
  if (keys.length > PAGE_SIZE) return { types, type, rows, next: rows.at(-1) as string };
  // Erased entities can make a page short, so only the next one shows whether this is the last.
  const { last } = page;
  const hasMore = last?.startsWith(search) && (await entities.savedKeys(type, last, LIMITS)).last !== undefined;
  return { types, type, rows, next: hasMore ? (last as string) : null };
}

export async function readEntity(kernel: BareKernel, params: Params): Promise<EntityDetail> {
  const entities = handleOf<Entities>(kernel, params, ['entity']);
  const [type, id] = [oneOf(params, 'type', await entities.savedTypes(LIMITS)), required(params, 'id')];
  const saved = await entities.saved(type, id, LIMITS);
  if (saved === undefined) throw new RequestError(404, `${type} has no saved entity with the key '${id}'.`);
  const { version, state, reminders, extras } = saved.record;
  return {
    id,
    type,
    version,
    bytes: state.length,
    inbox: extras?.inbox?.length ?? 0,
    outbox: extras?.outbox?.messages.length ?? 0,
    setAside: extras?.setAside?.count ?? 0,
    reminders: reminders.slice(0, REMINDERS_MAX).map(([name, handler, dueAt, period, failures, , , cron]) => {
      const repeats = cron?.[0] ?? (period > 0 ? `every ${period / 1_000} s` : 'once');
      return { name, handler, dueAt, repeats, failures };
    }),
    values: shown(params, [['state', params['state'] && saved.decode()]]),
  };
}
