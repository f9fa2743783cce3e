/** Gives the codec access to Node.js's functions for inspecting values. */

import { type ValueInspector, valueInspector } from '@troupe/codec';

/** A process that runs under the permission model should not have V8 intrinsics enabled, even briefly. */
const mayUseIntrinsics = process.env['TROUPE_V8_INTRINSICS'] !== 'off' && process.permission === undefined;

/** Loads `node:v8` lazily, for faster thread startup. */
const setFlags = (flags: string): void => process.getBuiltinModule('node:v8').setFlagsFromString(flags);

let inspector: ValueInspector | undefined;

/** Returns this thread's value inspector. `TROUPE_V8_INTRINSICS=off` disables its comparison of hidden classes. */
export function nodeInspector(): ValueInspector {
  // An `import` of `node:util` would evaluate its lazy exports, which load several more modules.
  return (inspector ??= valueInspector(process.getBuiltinModule('node:util'), mayUseIntrinsics ? setFlags : undefined));
}
