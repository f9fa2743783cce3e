/** One part of a search index. Its documents are in memory, so it starts empty after the loss of its node. */

import { defineActor } from 'troupe';

export interface Document {
  readonly id: string;
  readonly text: string;
}

export const Shard = defineActor(import.meta, 'Shard', {
  init: () => new Map<string, string>(),
  rejects: [RangeError],
  on: {
    put: (texts, { id, text }: Document) => void texts.set(id, text),
    /** Returns the ids of the documents that contain the word. */
    search(texts, word: string): string[] {
      if (word === '') throw new RangeError('The query is empty.');
      return [...texts.keys()].filter((id) => texts.get(id)?.split(' ').includes(word));
    },
  },
});
