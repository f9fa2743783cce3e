/** Counts the pieces that it is asked for. It keeps no counts, so a crash loses only the pieces in flight. */

import { defineActor } from 'troupe';
import { countPiece, type Piece } from './piece.ts';

export const Reader = defineActor(import.meta, 'Reader', {
  /** @param isAll whether generated files are counted too */
  init: (isAll: boolean) => ({ isAll }),
  on: {
    count: ({ isAll }, piece: Piece) => countPiece(piece, isAll),
  },
});
