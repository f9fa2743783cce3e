/** Workloads of the gateway's simulation that have a client of their own. Each seed runs one of them. */
import { type Client, type ClientOptions, GatewayError } from 'troupe/client';
import type { ProcessWorld } from 'troupe/sim';
import type { Api } from './api.fixture.ts';

export const observedOfVisitors = () => ({
  /** Posts as `USER THAT IT RAN AS: USER WHO MADE IT`. */
  authors: [] as string[],
  /** The calls that succeeded although only a later call allows them. */
  overtaken: [] as string[],
  userChanges: 0,
});

type World = Pick<ProcessWorld<never, ReturnType<typeof observedOfVisitors>>, 'observed' | 'choose' | 'pick' | 'sleep'>;
type Connect = (user: string, headers: NonNullable<ClientOptions['headers']>, cookie?: () => string) => Client<Api>;

const NAMES = ['cat', 'dan'];
const STEPS = 4;

export const VISITORS = [callTooEarly, changeToken, changeCookie];

export const expecting =
  (code: string) =>
  (error: unknown): void => {
    if (!(error instanceof GatewayError && error.code === code)) throw error;
  };

/** Makes calls that fail in their own position, and would succeed after the next call. */
async function callTooEarly(world: World, connect: Connect): Promise<void> {
  const client = connect('cat', { authorization: 'cat' });
  const [room, sum] = [client.room('desk').ask, client.sum('early').ask];
  const mustFail = (call: Promise<unknown>, name: string, code: string) =>
    call.then(() => world.observed.overtaken.push(name), expecting(code));
  await inSteps(world, (step) =>
    Promise.all(
      step === 0
        ? [mustFail(sum.add(1), 'add', 'TROUPE_WORKFLOW_NOT_FOUND'), sum.begin(1)]
        : [mustFail(room.pin(step), `pin ${step}`, 'TROUPE_REFUSED'), room.post('cat')],
    ),
  );
}

/** Another user signs in while calls are waiting or being retried. */
async function changeToken(world: World, connect: Connect): Promise<void> {
  let user = '';
  const clients = new Map(NAMES.map((name) => [name, connect(name, () => ({ authorization: user }))]));
  await inSteps(world, () => {
    user = world.pick('user', NAMES);
    return postAs(world, clients.get(user) as Client<Api>, user);
  });
  await retryAfterSignIn(world, connect);
  await readAuthors(world, connect);
}

/** A call's first request fails, and its retry carries another user's cookie. */
async function retryAfterSignIn(world: World, connect: Connect): Promise<void> {
  let [user, next] = ['cat', 'cat'];
  const client = connect('cat', {}, () => {
    if (user === next) return user;
    user = next;
    throw new TypeError('The browser is offline.');
  });
  await postAs(world, client, 'cat');
  await world.sleep(1_000);
  next = 'dan';
  await postAs(world, client, 'cat');
}

/** Another tab changes the cookie. The follow keeps the session and its socket open. */
async function changeCookie(world: World, connect: Connect): Promise<void> {
  let user = 'cat';
  const client = connect('cat', {}, () => user);
  const counts = client.room('desk').follow.count();
  await counts.next();
  for (let step = 0; step < STEPS; step++) {
    await world.sleep(world.choose('pause', 1_500));
    user = world.pick('user', NAMES);
    await postAs(world, client, 'cat');
  }
  await counts.return();
  await readAuthors(world, connect);
}

/** Starts each step without waiting for the earlier ones. */
async function inSteps(world: World, start: (step: number) => Promise<unknown>): Promise<void> {
  const pending: Promise<unknown>[] = [];
  for (let step = 0; step < STEPS; step++) {
    if (world.choose('burst', 2) === 1) await world.sleep(world.choose('pause', 1_500));
    pending.push(start(step));
  }
  await Promise.all(pending);
}

async function postAs({ observed }: World, client: Client<Api>, user: string): Promise<void> {
  try {
    await client.room('desk').ask.post(user);
  } catch (error) {
    expecting('TROUPE_WEB_USER_CHANGED')(error);
    observed.userChanges++;
  }
}

async function readAuthors({ observed }: World, connect: Connect): Promise<void> {
  const { ask, follow } = connect('end', { authorization: 'end' }).room('desk');
  const count = await ask.post('end');
  for await (const { event } of follow.events()) if (observed.authors.push(event) === count) return;
}
