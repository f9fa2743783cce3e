/** Gives the codec access to Node.js's functions for inspecting values. */

import { type ValueInspector, valueInspector } from '@troupe/codec';
import { setFlags } from './v8-flags.ts';

let inspector: ValueInspector | undefined;

/** Returns this thread's value inspector. `TROUPE_V8_INTRINSICS=off` disables its comparison of hidden classes. */
export function nodeInspector(): ValueInspector {
  // An `import` of `node:util` would evaluate its lazy exports, which load several more modules.
  return (inspector ??= valueInspector(process.getBuiltinModule('node:util'), setFlags));
}
