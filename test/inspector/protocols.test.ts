import { inspect } from 'troupe/inspector';
import { generateKeys } from 'troupe/pbft';
import { expect, it } from 'vitest';
import { type Client, clientOf, inspected } from './fixtures/client.ts';
import { Abd, Holder, Recorded, Tickets } from './fixtures/services.ts';

const CURRENT = {} as const;
const PLACED = { nodes: { a: 'main', b: 'main', c: 'main' }, storage: 'memory' } as const;
const A = { protocol: 'service', name: 'Abd', id: 'a' };

const firstMember = async (get: Client['get'], search = '') =>
  (await get('groups', { search })).groups[0].members[0].detail;

it('hides the state of members, and isolates none, by default', async () => {
  const { system, get, post } = await inspected({}, CURRENT);
  await Abd.start(system, PLACED);
  await expect(post('isolate', A)).rejects.toThrow(/^403/);
  await expect(get('isolate', A)).rejects.toThrow(/^404/);
  expect(await firstMember(get)).toEqual({ id: 'Abd/a', type: 'Abd', isIsolated: false, values: [{ label: 'state' }] });
});

it('shows the state of cores and parts after redact, without private keys', async () => {
  const { system, get } = await inspected(
    { state: true, redact: (value, { type }) => (type === 'Abd' ? 'hidden' : value) },
    CURRENT,
  );
  const keys = generateKeys({ nodes: ['a', 'b', 'c', 'd'] });
  await Holder.start(system, { ...PLACED, options: { held: { count: 1, keys } } });
  await Tickets.start(system, PLACED);
  await Recorded.start(system, PLACED);
  await Abd.start(system, PLACED);
  const [{ value }] = (await firstMember(get, 'Holder')).values;
  expect(value.count).toBe(1);
  const material = /[\w+/-]{40}/;
  expect(JSON.stringify(keys)).toMatch(material);
  expect(JSON.stringify(value)).not.toMatch(material);
  expect((await firstMember(get, 'Tickets')).values).toContainEqual({ label: 'state of sum', value: { total: 7 } });
  expect((await firstMember(get, 'Recorded')).values).toEqual([{ label: 'state', value: { colour: 'blue' } }]);
  expect((await firstMember(get, 'Abd')).values).toEqual([{ label: 'state', value: 'hidden' }]);
});

it('isolates a member in both directions until the inspector closes', async () => {
  const { system, get } = await inspected({ state: true }, CURRENT);
  const register = await Abd.start(system, PLACED);
  const inspector = await inspect(system, { actions: true });
  const { post } = clientOf(inspector);
  await expect(post('isolate', { ...A, id: 'z' })).rejects.toThrow(/^404 .*no member z/);
  await post('isolate', A);
  await register.ask.write('blue', { member: 'b' });
  await expect(register.ask.read(undefined, { member: 'a', timeout: 200 })).rejects.toThrow();
  expect(await firstMember(get)).toMatchObject({ isIsolated: true, values: [{ value: { entry: { value: null } } }] });
  await inspector.close();
  expect(await register.ask.read(undefined, { member: 'a' })).toBe('blue');
});

it('records the names of handlers, without payloads and health polls', async () => {
  const { system, get, url } = await inspected({}, { ...CURRENT, trace: true });
  const register = await Abd.start(system, PLACED);
  const load = setInterval(() => Promise.allSettled([register.ask.write('turquoise'), system.health()]), 100);
  const { id } = await get('record', { lanes: 'actors', seconds: '2' }).finally(() => clearInterval(load));
  const page = await (await fetch(new URL(`diagram${url.search}&id=${id}`, url))).text();
  const arrows = [...page.matchAll(/Abd\/\w: ([^< ]+)<\/title><path/g)].map(([, text]) => text);
  expect(new Set(arrows)).toEqual(new Set(['write', 'get', 'set', 'answers']));
  expect(page).not.toContain('turquoise');
});
