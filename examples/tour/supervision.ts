/** Actors index this repository's packages while a thread is killed. */
import assert from 'node:assert/strict';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { createSystem, type Ref } from 'troupe';
import { buildIndex } from '../index-words/indexing.ts';
import { type Options, readOptions } from '../index-words/options.ts';
import { differences, plainCount } from '../index-words/plain-count.ts';
import { format, type Part, SYSTEM } from './part.ts';

/** More threads would spend longer starting than indexing this small folder. */
const NODES = Math.min(Math.max(2, availableParallelism()), 8);
/** Small pieces keep every reader busy at the halfway point, so that the kill interrupts work. */
const PIECE_BYTES_AT_KILL = 2 ** 18;
/** A reader may have just answered all its asks when it is killed. That run shows no recovery, and is repeated. */
const KILLS_MAX = 5;

export const supervision: Part = {
  title: 'Supervision',
  example: 'index-words',
  async run() {
    const options = readOptions([join(import.meta.dirname, '../../packages'), `--nodes=${NODES}`]) as Options;
    const signal = AbortSignal.timeout(120_000);
    await using system = await createSystem({ ...SYSTEM, nodes: options.nodes });
    async function indexOnce(kill?: string) {
      const pieces = kill === undefined ? {} : { pieceBytes: PIECE_BYTES_AT_KILL };
      const index = await buildIndex(system, { ...options, ...pieces, kill, signal, onProgress: () => {} });
      const rate = format((index.files * 1_000) / (performance.now() - index.startedAt));
      // The next run needs the readers' names.
      for (let n = 0; n < NODES; n++) await system.stop((await system.whereis(`reader-${n}`)) as Ref<unknown>);
      return { index, rate };
    }
    await indexOnce();
    const { rate } = await indexOnce();
    const since = Date.now();
    let { index } = await indexOnce(options.kill);
    for (let kills = 1; index.pieces.retried === 0 && kills < KILLS_MAX; kills++) {
      ({ index } = await indexOnce(options.kill));
    }
    assert.ok(index.pieces.retried > 0, `None of ${KILLS_MAX} kills interrupted a piece.`);
    const plain = await plainCount(options, since, signal, () => {});
    const counts = index.counts.toMap();
    assert.deepEqual(differences(counts, plain.counts.toMap(), 5), []);
    return {
      rate: `${rate} files/s indexed on ${options.nodes} threads`,
      load: "the identifiers in this repository's packages, on a second reading",
      fault: `a thread was killed halfway; lost pieces read again: ${index.pieces.retried}`,
      check: `${format(counts.size)} identifiers in ${format(plain.files)} files match a single-threaded count`,
    };
  },
};
