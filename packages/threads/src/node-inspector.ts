/** What Node tells of a value, for the codec. */

import * as util from 'node:util';
import { type ValueInspector, valueInspector } from '@troupe/codec';

/** Whoever restricts what the process may do would not have V8's intrinsics allowed in it, for however short a time. */
const mayUseIntrinsics = process.env['TROUPE_V8_INTRINSICS'] !== 'off' && process.permission === undefined;

/** `node:v8` is loaded when it is needed: a thread starts sooner. */
const setFlags = (flags: string): void => process.getBuiltinModule('node:v8').setFlagsFromString(flags);

/** The inspector of this thread's node. With `TROUPE_V8_INTRINSICS=off` in the environment it compares no hidden classes. */
export const nodeInspector: ValueInspector = valueInspector(util, mayUseIntrinsics ? setFlags : undefined);
