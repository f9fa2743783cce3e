/** A port that writes directly to the operator's own `out`, without an `ExchangeQueue`. */

import { assert } from './assert.ts';
import type { Effects } from './effects.ts';
import { PartPort } from './part-port.ts';
import type { AnyShape } from './shape.ts';

export abstract class DirectPort extends PartPort {
  #out: Effects<AnyShape> | undefined;

  /** Directs effects to `out` for the step that is about to run. */
  onto(out: Effects<AnyShape>): this {
    this.#out = out;
    return this;
  }

  protected override get out(): Effects<AnyShape> {
    assert(this.#out !== undefined, 'effects to be emitted within a step');
    return this.#out;
  }
}
