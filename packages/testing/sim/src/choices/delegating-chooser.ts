import type { Chooser, Occasion } from './chooser.ts';

/** Forwards calls to another chooser. Subclasses override the calls that they change or observe. */
export abstract class DelegatingChooser implements Chooser {
  protected readonly inner: Chooser;

  constructor(inner: Chooser) {
    this.inner = inner;
  }

  choose(label: string, n: number): number {
    return this.inner.choose(label, n);
  }

  begin(occasion: Occasion): boolean {
    return this.inner.begin(occasion);
  }

  calm(): void {
    this.inner.calm?.();
  }
}
