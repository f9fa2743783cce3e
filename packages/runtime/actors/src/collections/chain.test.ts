import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { Chain, type Link } from './chain.ts';

class Member implements Link<Member> {
  previous: Member | undefined = undefined;
  next: Member | undefined = undefined;
  readonly number: number;

  constructor(number: number) {
    this.number = number;
  }
}

const numbers = (members: Iterable<Member>): number[] => Array.from(members, ({ number }) => number);

test('backward iteration visits every remaining member and no new one, whatever is added or removed meanwhile', async () => {
  const step = fc.oneof(fc.constant('read'), fc.constant('add'), fc.nat(30));
  await fc.assert(
    fc.property(fc.integer({ min: 1, max: 20 }), fc.array(step, { maxLength: 60 }), (size, steps) => {
      const chain = new Chain<Member>();
      const all = Array.from({ length: size }, (_, number) => new Member(number));
      for (const member of all) chain.add(member);
      const walk = chain.back();
      const read = [walk.next().value as Member];
      const gone = new Set<Member>();
      for (const each of steps) {
        if (each === 'read') {
          const { value } = walk.next();
          if (value === undefined) continue;
          expect(gone).not.toContain(value);
          read.push(value);
        } else if (each === 'add') {
          const member = new Member(all.length);
          all.push(member);
          chain.add(member);
        } else if (all[each as number] !== undefined) {
          chain.remove(all[each as number] as Member);
          gone.add(all[each as number] as Member);
        }
      }
      read.push(...walk);
      expect(numbers(read)).toEqual(numbers(read).sort((a, b) => b - a));
      expect(read.every(({ number }) => number < size)).toBe(true);
      expect(new Set([...read, ...gone]).size - gone.size).toBe(all.slice(0, size).filter((m) => !gone.has(m)).length);
      const stay = all.filter((member) => !gone.has(member));
      expect(numbers(chain.toArray())).toEqual(numbers(stay));
    }),
  );
});
