import { atOnce } from '@troupe/state-machine';
import { expect, it } from 'vitest';
import { PrivateFields } from './private-fields.ts';
import { differenceOf } from './state-difference.ts';

class Box {
  #content: unknown;
  constructor(content?: unknown) {
    this.#content = content;
  }
  fill(content: unknown): this {
    this.#content = content;
    return this;
  }
  get content(): unknown {
    return this.#content;
  }
}

class Shadowing extends Box {
  readonly #content = 0;
  get own(): number {
    return this.#content;
  }
}

function detailOf(state: unknown, restored: unknown): string | undefined {
  using privateFields = new PrivateFields();
  return atOnce(differenceOf(state, restored, false, privateFields))?.detail;
}

it.each([0, 2_500, 4_999])('finds a private field that differs in instance %i of 5,000', (odd) => {
  const boxes = (content: number) => Array.from({ length: 5_000 }, (_, at) => new Box([at === odd ? content : 0]));
  expect(detailOf(boxes(1), boxes(1))).toBeUndefined();
  expect(detailOf(boxes(1), boxes(2))).toContain(`state.${odd}.#content.0`);
});

it('follows nested instances and cycles', () => {
  const loop = (content: number) => {
    const outer = new Box();
    return outer.fill(new Box({ outer, content }));
  };
  expect(detailOf(loop(1), loop(1))).toBeUndefined();
  expect(detailOf(loop(1), loop(2))).toContain('state.#content.#content.content');
});

it('compares a private name that a class and its base class both declare', () => {
  expect(detailOf(new Shadowing(1), new Shadowing(1))).toBeUndefined();
  expect(detailOf(new Shadowing(1), new Shadowing(2))).toContain('state.#content');
});

it('finds an instance that was restored without its constructor', () => {
  expect(detailOf(new Box(1), Object.create(Box.prototype))).toContain('state.#content');
});

it('reads to the end of a long chain', () => {
  const chain = (last: number) => Array.from({ length: 3_000 }).reduce((next) => new Box(next), last);
  expect(detailOf(chain(1), chain(1))).toBeUndefined();
  expect(detailOf(chain(1), chain(2))).toMatch(/#content is restored with another value/);
});

it.each([0, 399])('finds a shadowed field that differs in instance %i of 400', (odd) => {
  const boxes = (content: number) =>
    Array.from({ length: 400 }, (_, at) => [new Box(at), new Shadowing(at === odd ? content : 0)]);
  expect(detailOf(boxes(1), boxes(1))).toBeUndefined();
  expect(detailOf(boxes(1), boxes(2))).toContain(`state.${odd}.1.#content`);
});

it('reads the private fields of a class that extends Map', () => {
  class Counted extends Map {
    readonly #writes: number;
    constructor(writes: number) {
      super();
      this.#writes = writes;
    }
    get writes(): number {
      return this.#writes;
    }
  }
  expect(detailOf(new Counted(1), new Counted(1))).toBeUndefined();
  expect(detailOf(new Counted(1), new Counted(2))).toContain('state.#writes');
});
