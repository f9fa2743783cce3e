import type { NodeId } from '@troupe/protocol';
import { describe, expect, it } from 'vitest';
import { nextFoundingStep } from './founding.ts';
import type { MemberPhase, Presence } from './presence.ts';

const members = ['a', 'b', 'c'] as NodeId[];
const presence = (self: string, phase: MemberPhase, more: Partial<Presence> = {}): Presence => ({
  protocol: 'raft',
  group: 'g',
  self: self as NodeId,
  members,
  phase,
  origin: `of ${self}`,
  ...more,
});

describe('the creation of a group across processes', () => {
  it('waits for every listed process, and names the missing ones', () => {
    expect(nextFoundingStep(presence('a', 'empty'), [presence('b', 'ready')])).toEqual({
      kind: 'wait',
      missing: ['c'],
    });
    const others = [presence('b', 'ready'), presence('c', 'empty')];
    expect(nextFoundingStep(presence('a', 'empty'), others)).toEqual({ kind: 'become-ready' });
    expect(nextFoundingStep(presence('a', 'ready'), others)).toEqual({ kind: 'wait', missing: ['c'] });
  });

  it('gives all members one origin', () => {
    const all = members.map((self) => presence(self, 'ready'));
    for (const own of all)
      expect(
        nextFoundingStep(
          own,
          all.filter((other) => other !== own),
        ),
      ).toEqual({ kind: 'run', origin: 'of a' });
    expect(nextFoundingStep(presence('c', 'ready'), [presence('b', 'running', { origin: 'of a' })])).toEqual({
      kind: 'run',
      origin: 'of a',
    });
  });

  it('rejects different member lists', () => {
    const other = presence('b', 'empty', { members: members.slice(0, 2) });
    expect(nextFoundingStep(presence('a', 'empty'), [other])).toEqual({ kind: 'mismatch', other });
  });

  it('never restarts a member empty while another has run, whichever processes are reachable', () => {
    const PHASES = [undefined, 'empty', 'ready', 'running'] as const;
    for (const b of PHASES)
      for (const c of PHASES) {
        const others = [b && presence('b', b), c && presence('c', c)].filter((other) => other !== undefined);
        const { kind } = nextFoundingStep(presence('a', 'empty'), others);
        // A process that does not answer may be running.
        const mayHaveRun = [b, c].some((phase) => phase === undefined || phase === 'running');
        expect(kind === 'become-ready', `${b} ${c}`).toBe(!mayHaveRun);
        expect(kind === 'lost', `${b} ${c}`).toBe(b === 'running' || c === 'running');
      }
  });
});
