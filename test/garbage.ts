import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

setFlagsFromString('--expose-gc');
/** Runs a full garbage collection. */
export const collectGarbage = runInNewContext('gc') as () => void;
// While a flag is changed, V8 rejects cached code, and every new thread starts slowly.
setFlagsFromString('--no-expose-gc');
