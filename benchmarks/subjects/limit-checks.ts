/**
 * The cost of validating a message without access to hidden classes: the engine calls that detect proxies, symbol keys,
 * non-enumerable properties and extra properties on arrays.
 */
import { types } from 'node:util';
import { type Bench, timed } from '../harness/outcome.ts';
import { realistic, small } from '../messages.ts';
import type { Subject } from './subject.ts';

export const subjects: readonly Subject[] = [
  {
    name: 'limit:checks',
    kind: 'limit',
    note: 'a prototype that only checks a message for proxies, symbol keys and non-enumerable properties, and sends nothing',
    suites: {
      threads: {
        'counting-small': () => checking((n) => isBare(small(n), 3)),
        'counting-realistic': () => checking(isRealisticBare),
      },
    },
  },
];

const { isProxy } = types;
const { getOwnPropertyNames, getOwnPropertySymbols, values } = Object;

const hasNoSymbols = (value: object): boolean => !isProxy(value) && getOwnPropertySymbols(value).length === 0;
const isBare = (value: object, keys: number): boolean =>
  hasNoSymbols(value) && getOwnPropertyNames(value).length === keys;

function isRealisticBare(index: number): boolean {
  const message = realistic(index);
  const { entries } = message;
  const isList = hasNoSymbols(entries) && values(entries).length === entries.length;
  return isBare(message, 7) && isList && entries.every((entry) => isBare(entry, 3));
}

function checking(passes: (n: number) => boolean): Bench {
  return {
    run(count) {
      let passed = 0;
      const work = () => {
        for (let n = 0; n < count; n++) if (passes(n)) passed++;
      };
      return timed(count, work, () => passed);
    },
  };
}
