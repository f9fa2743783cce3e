import type { HandlerReply } from './outcome.ts';
import { unpack } from './packing.ts';

/** Returns a part's reply from the result of its round, which is an error only after a timeout. */
export const partReply = (result: HandlerReply): HandlerReply =>
  'error' in result ? result : (unpack((result.value as unknown[])[0]) as HandlerReply);
