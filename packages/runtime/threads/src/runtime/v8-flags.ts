/** A process that runs under the permission model should not have V8 intrinsics enabled, even briefly. */
const mayUseIntrinsics = process.env['TROUPE_V8_INTRINSICS'] !== 'off' && process.permission === undefined;

/** Sets flags that expose V8's internals, if the process allows that. Loads `node:v8` lazily, for faster startup. */
export const setFlags: ((flags: string) => void) | undefined = mayUseIntrinsics
  ? (flags) => process.getBuiltinModule('node:v8').setFlagsFromString(flags)
  : undefined;
