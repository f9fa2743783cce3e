/** The property names that have been announced to a decoder. See `encode/encoder-keys.ts`. */

import { Malformed } from '../bytes/malformed.ts';
import { KEYS_MAX, mayAnnounceKey } from '../bytes/wire.ts';
import { interned } from '../code-generation.ts';
import type { Decoder } from './decoder.ts';

export class DecoderKeys {
  private keys: string[] = [];
  private firstId = 0;

  /** @throws Malformed */
  get(id: number): string {
    const key = this.keys[(id - this.firstId) & 0xffff];
    if (key === undefined) throw new Malformed('a key that was not announced');
    return key;
  }

  /** Reads announcements up to the offset `end`. @throws Malformed */
  read(decoder: Decoder, end: number): void {
    const firstId = decoder.read();
    const known = decoder.read();
    if (known === 0 && typeof firstId === 'number') this.reset(firstId);
    else if (firstId !== this.firstId || known !== this.keys.length) throw new Malformed('keys after lost ones');
    while (decoder.position < end) {
      const key = decoder.readKey();
      if (this.keys.length === KEYS_MAX || !mayAnnounceKey(key)) throw new Malformed('a key that cannot be announced');
      this.keys.push(interned(key));
    }
  }

  reset(firstId = 0): void {
    if (this.keys.length !== 0) this.keys = [];
    this.firstId = firstId;
  }
}
