import { describe, expect, it } from 'vitest';
import type { Choose } from '../host/host.ts';
import { Stat, statsBlock } from '../kernel/stats.ts';
import { NodeLives } from './node-lives.ts';

function lives(): NodeLives {
  return new NodeLives({
    restarts: 2,
    restartPeriod: 1_000,
    backoff: { min: 100, max: 350, factor: 2, jitter: 0.5 },
  });
}

const tame: Choose = () => 0;

describe('NodeLives', () => {
  it('allows only the configured number of restarts per period', () => {
    const node = lives();
    const nextStart = (at: number) => {
      node.up();
      return node.nextStart(at, tame);
    };
    expect([0, 10, 20].map(nextStart)).toEqual([0, 0, undefined]);
    expect(nextStart(5_000)).toBe(0);
  });

  it('backs off exponentially after failed starts, with a maximum and jitter', () => {
    const node = lives();
    let at = 0;
    const next = (choose = tame) => node.nextStart((at += 2_000), choose);
    expect([next(), next(), next(), next()]).toEqual([100, 200, 350, 350]);
    expect(next((_label, n) => n - 1)).toBeCloseTo(350 * 0.5, 0);
    node.up();
    expect([next(), next()]).toEqual([0, 100]);
  });

  it('starts ids above all that were assigned', () => {
    const node = lives();
    const stats = statsBlock();
    stats[Stat.Ids] = 41;
    node.over(stats);
    expect(node.firstId).toBe(42);
  });

  it('skips no ids if an incarnation assigned none', () => {
    const node = lives();
    const stats = statsBlock();
    stats[Stat.Ids] = 41;
    node.over(stats);
    for (let life = 0; life < 1_000; life++) node.over(statsBlock());
    expect(node.firstId).toBe(42);
  });

  it('skips a safety margin if the id counter of an incarnation is invalid', () => {
    const node = lives();
    const stats = statsBlock();
    stats[Stat.Ids] = 41;
    node.over(stats);
    stats[Stat.Ids] = 7;
    node.over(stats);
    expect(node.firstId).toBe(42 + 2 ** 24);
  });
});
