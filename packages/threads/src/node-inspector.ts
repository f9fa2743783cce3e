/** Gives the codec access to Node.js's functions for inspecting values. */

import * as util from 'node:util';
import { type ValueInspector, valueInspector } from '@troupe/codec';

/** A process that runs under the permission model should not have V8 intrinsics enabled, even briefly. */
const mayUseIntrinsics = process.env['TROUPE_V8_INTRINSICS'] !== 'off' && process.permission === undefined;

/** Loads `node:v8` lazily, for faster thread startup. */
const setFlags = (flags: string): void => process.getBuiltinModule('node:v8').setFlagsFromString(flags);

/** This thread's value inspector. Setting `TROUPE_V8_INTRINSICS=off` disables its comparison of hidden classes. */
export const nodeInspector: ValueInspector = valueInspector(util, mayUseIntrinsics ? setFlags : undefined);
