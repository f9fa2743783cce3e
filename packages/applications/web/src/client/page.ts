/**
 * What a session must know about its page. Over HTTP/1, all tabs share six connections to a host. Only a tab with one of
 * a few slots keeps a response open, and the others poll. A page in the back/forward cache uses no connection.
 */

/** Hidden tabs leave the last slot to a visible one. */
const SLOTS = 3;

interface Browser {
  readonly document?: { readonly hidden: boolean };
  /** The event whose listener is running. */
  readonly event?: { readonly type: string };
  readonly location?: { readonly origin: string };
  readonly navigator?: {
    readonly locks?: {
      request(name: string, options: { ifAvailable: true }, use: (lock: unknown) => unknown): Promise<unknown>;
    };
  };
  addEventListener?(type: string, listener: () => void): void;
  removeEventListener?(type: string, listener: () => void): void;
}

const browser = globalThis as Browser;

export class Page {
  isAway = false;
  readonly #origin: string;
  readonly #listeners: Readonly<Record<string, () => void>>;
  #release: ((value?: unknown) => void) | undefined = undefined;
  /** Increases when the slot is given up, so that one that is granted later is not kept. */
  #releases = 0;

  constructor({ origin }: URL, onChange: () => void) {
    this.#origin = origin;
    const set = (isAway: boolean) => (): void => {
      this.isAway = isAway;
      onChange();
    };
    this.#listeners = { pagehide: set(true), pageshow: set(false) };
  }

  /** Whether the page may be gone before a response arrives. */
  get isLeaving(): boolean {
    return this.isAway || (browser.event?.type === 'visibilitychange' && browser.document?.hidden === true);
  }

  /** An idle client does not listen, so that it can be garbage collected. */
  listen(isActive: boolean): void {
    this.isAway = isActive && (this.isAway || browser.event?.type === 'pagehide');
    for (const [type, listener] of Object.entries(this.#listeners))
      browser[isActive ? 'addEventListener' : 'removeEventListener']?.(type, listener);
  }

  /** Resolves with whether this page may keep a response open. */
  async takeSlot(): Promise<boolean> {
    const { document, navigator, location } = browser;
    if (document === undefined || this.#release !== undefined) return true;
    const [navigation] = performance.getEntriesByType('navigation' as never) as { nextHopProtocol?: string }[];
    if (location?.origin === this.#origin && /^h[23]/.test(navigation?.nextHopProtocol ?? '')) return true;
    // Only secure contexts have locks.
    const locks = navigator?.locks;
    if (locks === undefined) return !document.hidden;
    const releases = this.#releases;
    for (let slot = 0; slot < SLOTS - Number(document.hidden); slot++) {
      const isTaken = await new Promise<boolean>((resolve) => {
        const keep = (lock: unknown): unknown => {
          const isKept = lock !== null && releases === this.#releases;
          resolve(isKept);
          return isKept && new Promise((release) => (this.#release = release));
        };
        locks.request(`troupe ${this.#origin} ${slot}`, { ifAvailable: true }, keep).catch(() => resolve(true));
      });
      if (isTaken) return true;
    }
    return false;
  }

  releaseSlot(): void {
    this.#releases++;
    this.#release?.();
    this.#release = undefined;
  }
}
