import { createSystem } from 'troupe';
import { protocol } from 'troupe/compose';
import { type AnyShape, type Core, stack } from 'troupe/protocol';
import { checkCore } from 'troupe/protocol/testing';
import { withSnapshots } from 'troupe/snapshot';
import { expect, expectTypeOf, it } from 'vitest';
import { Bell, bell, type Ring } from './fixtures/bell.ts';
import { Network, n1, n2 } from './fixtures/network.ts';

const indicationsOf = ({ log }: Network) =>
  log.flatMap((each) => (each.kind === 'indication' ? [each.indication] : []));

const listener = protocol({
  uses: { bell },
  init: () => ({ rings: [] as string[] }),
  writes: { note: (state, text: string) => void state.rings.push(text) },
  upon: {
    *bell({ local }, ring) {
      expectTypeOf(ring).toEqualTypeOf<Ring>();
      yield* local.note(`${ring.from} ${ring.text}`);
    },
  },
  on: { ring: ({ bell }, texts: string[]) => bell.ring(texts) },
});

it('the user of a protocol receives the indications that the protocol emits alone, in order', () => {
  const [alone, used] = [bell, listener].map(
    (core) => new Network(core, { duplicatePerMille: 300, lossPerMille: 100 }),
  );
  for (const network of [alone, used]) network?.ask('ring', ['a', 'b', 'c']);
  const expected = ['n1 a', 'n1 b', 'n1 c'];
  expect(indicationsOf(alone as Network).map(({ from, text }) => `${from} ${text}`)).toEqual(expected);
  expect([used?.state(n2).data.rings, indicationsOf(used as Network)]).toEqual([expected, []]);
  checkCore(listener as never, (used as Network).runs);
});

it('an indication is not repeated by a replay of its generator or of the log', () => {
  const network = new Network(bell);
  network.ask('ring', ['a']);
  checkCore(bell as never, network.runs);
  network.crash(n2);
  network.restart(n2);
  network.run(2_000);
  expect(indicationsOf(network)).toHaveLength(1);
});

it('a crash ends the generator of an indication, which does not start again', () => {
  const slow = protocol({
    ...listener.definition,
    upon: {
      *bell({ local, sleep }, { text }) {
        yield* sleep(3_000);
        yield* local.note(text);
      },
    },
  });
  const network = new Network(slow);
  expect(network.ask('ring', ['lost'])).toEqual({ value: undefined });
  network.crash(n2);
  network.restart(n2);
  network.ask('ring', ['kept']);
  network.run(5_000);
  expect(network.state(n2).data.rings).toEqual(['kept']);
});

it('an indication passes through withSnapshots to a stacked core, and is dropped without a generator in upon', () => {
  const upper: Core<AnyShape> = {
    name: 'upper',
    init: () => ({}),
    step(_state, event, out) {
      if (event.kind === 'request') out.request(event.request);
      if (event.kind === 'indication') out.indicate(event.indication.text);
    },
  };
  const stacked = new Network(stack(upper, withSnapshots(bell) as Core<AnyShape>));
  stacked.ask('ring', ['a']);
  expect(indicationsOf(stacked)).toEqual(['a']);
  const deaf = new Network(protocol({ ...listener.definition, upon: {} }));
  expect([deaf.ask('ring', ['a']), indicationsOf(deaf)]).toEqual([{ value: undefined }, []]);
});

it('a handle subscribes to the indications', async () => {
  await using system = await createSystem();
  await using handle = await Bell.start(system, { nodes: { a: 'main', b: 'main' }, storage: 'memory' });
  const { promise, resolve } = Promise.withResolvers<[Ring, string]>();
  await using _subscription = await handle.subscribe((ring, member) => resolve([ring, member]));
  await handle.ask.ring(['hello'], { member: 'a' });
  expect(await promise).toEqual([{ from: 'a', text: 'hello' }, 'b']);
});

it('only a definition with indicates has indicate in its context', () => {
  const plain = protocol({
    on: {
      *run(context) {
        expectTypeOf(context).not.toHaveProperty('indicate');
        return 'indicate' in context;
      },
    },
  });
  expect(new Network(plain).ask('run')).toEqual({ value: false });
  expect(() => protocol({ uses: { plain }, upon: { plain() {} }, on: {} })).toThrow("has 'indicates'");
  expect(() => protocol({ uses: { indicate: plain }, indicates: (): number => 1, on: {} })).toThrow(
    "each name in 'uses'",
  );
  expect(() => protocol({ indicates: true as never, on: {} })).toThrow("'indicates' of protocol");
  expect(() => protocol({ indicates: async (): Promise<number> => 1, on: {} })).toThrow(
    "'indicates' to be a synchronous",
  );
});

it('a layer can be generic in its indication, which may hold a date', () => {
  const echo = <Value>() =>
    protocol({
      indicates: (value: Value) => ({ value, at: new Date(0) }),
      on: {
        *emit({ indicate }, value: Value) {
          indicate(value);
        },
      },
    });
  const dates = protocol({
    uses: { echo: echo<number>() },
    indicates: (year: number) => year,
    upon: { echo: ({ indicate }, { value, at }) => indicate(at.getUTCFullYear() + value) },
    on: { run: ({ echo }) => echo.emit(1) },
  });
  const network = new Network(dates);
  network.ask('run');
  expect(indicationsOf(network)).toEqual([1971]);
});

it('an indication is copied, and must be data', () => {
  const core = protocol({
    indicates: (value: unknown) => value,
    on: {
      *run({ indicate }) {
        const list = [1];
        indicate(list);
        list.push(2);
        indicate(() => {});
      },
    },
  });
  const network = new Network(core);
  network.request(n1, { handler: 'run', payload: undefined });
  network.run(100);
  expect(network.replies).toMatchObject([{ error: { code: 'TROUPE_NOT_PLAIN_DATA', kind: 'outcome-unknown' } }]);
  expect(indicationsOf(network)).toEqual([[1]]);
});
