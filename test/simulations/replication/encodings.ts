/** Generates blocks, damaged blocks, values that cannot be stored, and the settings of definitions. */
import {
  type Block,
  BlockReader,
  BlockWriter,
  checkDefinition,
  logMachine,
  memberMachine,
  sizeOfBlock,
} from '@troupe/replication';
import { keyValue } from '@troupe/state-machine';
import { attempt } from '../episodes.ts';
import { newValue } from '../model/groups/subject.ts';
import type { Run } from '../model/run.ts';

type Item = readonly [number: number, value: unknown];

/** Returns a command with one part that cannot be stored. */
export function unstorableValue(run: Run): unknown {
  const valid = [null, 'text', new Uint8Array(1), { list: [1] }, new URLSearchParams()];
  let value = run.deal<unknown>('invalid part', [() => {}, Symbol(), new WeakSet(), new Proxy({}, {})]);
  run.several(3, () => {
    value = run.deal<unknown>('container', [
      [valid, value],
      new Set([valid, value]),
      { valid, value },
      Object.assign(Object.create(null), { value }),
      new Map([['name', value]]),
      new Map([[valid, value]]),
      new Map([[value, 0]]),
    ]);
  });
  return value;
}

/** A block returns what was added, within its limit. A damaged one returns a prefix, and is reported. */
export function blockEpisode(run: Run): void {
  const bytesMax = run.deal('block limit', [60, 800, 5_000, 1 << 14, 1 << 22]);
  const [writer, unlimited, reader] = [new BlockWriter('', bytesMax), new BlockWriter('', 1 << 24), new BlockReader()];
  const read = (block: Block): [boolean, Item[]] => {
    const items: Item[] = [];
    const take = (...item: Item): number => items.push(item);
    const isWhole = reader.each(block, (...header) => {
      take(...header);
      return take;
    });
    return [isWhole, items];
  };
  for (let round = 0; round < 20; round++) {
    const items: Item[] = [[run.nextId(), run.nextId()]];
    for (const each of [writer, unlimited]) each.begin(...(items[0] as [number, number]));
    const rejected = newItems(run).find((item) => unlimited.add(...item) && !(writer.add(...item) && items.push(item)));
    const whole = unlimited.taken();
    if (typeof whole !== 'string') run.expect('whether a block is full', !!rejected, sizeOfBlock(whole) > bytesMax);
    run.expect('whether a block is empty', writer.isEmpty, items.length === 1);
    if (run.oneIn(6, 'discarded')) continue;
    const block = writer.taken();
    run.expect(
      'a block',
      [read(block), Buffer.byteLength(block) <= bytesMax, writer.isEmpty],
      [[true, items], true, true],
    );
    const isText = items
      .slice(1)
      .every(
        ([number, value], at) =>
          number - at === items[1]?.[0] && typeof value === 'string' && /^\p{ASCII}{0,128}$/u.test(value),
      );
    if (!rejected) run.expect('whether a block is text', typeof whole === 'string', isText);
    const [damaged, kept] = damage(run, block, items.length);
    run.expect('a damaged block', read(damaged), [false, items.slice(0, kept)]);
    const machine = memberMachine(keyValue(), {});
    const results = machine.apply(machine.create(), damaged, { index: 1, time: 1 } as never) as unknown[];
    run.expect('its last result', results.at(-1), { kind: 'session-refused', reason: 'malformed-command' });
  }
}

function newItems(run: Run): Item[] {
  let number = run.choose('first number', 5);
  const text = (): string =>
    run.pick('character', [...'....\0\0\u00e9']).repeat(run.pick('length', [0, 9, 35, 128, 128, 129]));
  const other = (): unknown => (run.oneIn(5, 'large') ? '.'.repeat(20_000) : newValue(run));
  return run.several(6, () => [(number += run.oneIn(10, 'gap') ? 2 : 1), run.oneIn(4, 'other') ? other() : text()]);
}

/** Returns a malformed block, and how many of its items are still readable. The header is the first item. */
function damage(run: Run, block: Block, count: number): [Block, number] {
  if (typeof block === 'string')
    return run.deal<[Block, number]>('damaged text', [
      [block.slice(0, -1), 0],
      ['{}', 0],
      [`${block.slice(0, -1)},7]`, count],
      ...[0, 1, 2].map((at): [Block, number] => [JSON.stringify(JSON.parse(block).with(at, null)), 0]),
    ]);
  const extended = (...bytes: number[]): Block =>
    new Uint8Array(Buffer.concat([new Uint8Array(block), Uint8Array.from(bytes)])).buffer;
  return run.deal<[Block, number]>('damaged bytes', [
    [block.slice(0, 15), 0],
    [block.slice(0, -1), count - 1],
    [extended(0, 0, 0), count],
    [extended(0, 0, 0, 0, 1, 0, 0, 0, 0xc1), count],
  ]);
}

/** A definition accepts exactly the settings of the right types, and reports a machine whose `apply` throws. */
export function definitionEpisode(run: Run): void {
  const defaults = { count: 1, flag: true, extra: {} };
  const valid: Record<string, unknown[]> = {
    count: [0, 7],
    flag: [true, null, 0],
    extra: [null, defaults],
    tick: [0, 7, 0.5],
  };
  const cases = Object.keys(valid).flatMap((name) =>
    [undefined, 0, 7, 0.5, true, null, 'false', defaults].map((value) => ({ name, value })),
  );
  for (let round = 0; round < 12; round++) {
    const { name, value } = run.deal('setting', cases);
    const [settings, code] =
      name === 'tick'
        ? [{ tick: value }, 'TROUPE_OPTION_INVALID']
        : [{ group: { [name]: value } }, 'TROUPE_CORE_OPTIONS'];
    const result = attempt(() => checkDefinition('define', keyValue(), settings, { tick: 'number', group: defaults }));
    run.expect(
      `the setting ${name}: ${value}`,
      result,
      value === undefined || valid[name]?.includes(value) ? undefined : code,
    );
  }
  const thrown = run.pick('thrown', ['broken', new Error('broken')]);
  const fail = (): never => {
    throw thrown;
  };
  const log = logMachine({ ...keyValue(), apply: fail }, {}, (message) => new Error(message.split('.')[0]));
  const commands = [{ kind: 'open-session' }, '[1,0,0,""]'].map((data, at) => ({ data, index: at + 1, time: 0 }));
  const failure = attempt(() => log.apply(log.create(), { kind: 'apply', commands } as never, true));
  run.expect('the failure of a machine', failure, "The machine's apply threw: broken");
}
