/**
 * The checks of one operation, by grantor. A grantor is a replica between two of its `disconnect` calls for the user.
 * A stream's values leave only through a grantor that has allowed it, so no replica has to report a revocation to another.
 */

import { assert } from '@troupe/protocol';

/** The oldest grantor beyond this many is forgotten, and checks again. */
const GRANTORS_MAX = 32;

type Check =
  { readonly phase: 'checking'; readonly link: number; readonly deadline: number } | { readonly phase: 'granted' };

export class Permission {
  readonly #checks = new Map<string, Check>();
  /** The last grantor, which saves a lookup for each value. */
  #latest: string | undefined = undefined;
  #isFinal = false;

  isGranted(grantor: string): boolean {
    return grantor === this.#latest || this.#isFinal || this.#checks.get(grantor)?.phase === 'granted';
  }

  /** A check that has passed its deadline does not count, because its replica may be gone. */
  phase(grantor: string, now: number): 'unchecked' | 'checking' | 'granted' {
    if (this.isGranted(grantor)) return 'granted';
    const check = this.#checks.get(grantor);
    return check?.phase === 'checking' && now <= check.deadline ? 'checking' : 'unchecked';
  }

  beginCheck(grantor: string, link: number, deadline: number): void {
    assert(!this.isGranted(grantor), 'no check of a granted permission', { grantor });
    const checks = this.#checks.set(grantor, { phase: 'checking', link, deadline });
    if (checks.size > GRANTORS_MAX) checks.delete(checks.keys().next().value as string);
  }

  /** Returns the grantor whose check began on this link, unless that check has been revoked or has ended. */
  checkerOn(link: number): string | undefined {
    return this.#checks.entries().find(([, check]) => check.phase === 'checking' && check.link === link)?.[0];
  }

  grant(grantor: string): void {
    assert(this.#checks.get(grantor)?.phase === 'checking', 'a check before a grant', { grantor });
    this.#checks.set((this.#latest = grantor), { phase: 'granted' });
  }

  /** Called when the operation ends. The values that it has been allowed to send need no further check. */
  finish(): void {
    this.#isFinal = true;
  }

  revoke(): void {
    this.#checks.clear();
    this.#latest = undefined;
  }
}
