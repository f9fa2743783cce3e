/** Lets the page open a key or an id that is masked because it looks like a credential, such as `sip://ann@host`. */

import { createHmac, randomBytes } from 'node:crypto';
import { cleanText } from './preview.ts';

/** Beyond this, the least recently listed alias is forgotten until a list contains it again. */
const ALIASES_MAX = 4_096;

export class Aliases {
  /** Without a key, the digest would confirm a guessed password. */
  readonly #key = randomBytes(32);
  readonly #ids = new Map<string, string>();

  /** Returns an ordinary id unchanged. A masked one gets a digest that distinguishes it from the others. */
  of(id: string): string {
    const masked = cleanText(id);
    if (masked === id) return id;
    const digest = createHmac('sha256', this.#key).update(id).digest('hex').slice(0, 12);
    // The answer is masked once more when it is sent, which must not change the alias.
    const alias = cleanText(`#${digest} ${masked}`);
    this.#ids.delete(alias);
    this.#ids.set(alias, id);
    if (this.#ids.size > ALIASES_MAX) this.#ids.delete(this.#ids.keys().next().value as string);
    return alias;
  }

  /** Returns the id that an alias stands for, and any other text unchanged. */
  resolve(text: string | undefined): string | undefined {
    return text && (this.#ids.get(text) ?? text);
  }
}
