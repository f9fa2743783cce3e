/** A table takes the values of actors, such as dates. A protocol with parts keeps them packed, as its state is plain data. */
import { copy, type HandlerFailure, type HandlerReply } from './outcome.ts';
import { copyData, decode, type pack } from './table/values.ts';

/** Returns a copy of the value that was given to `pack`. */
export function unpack(value: unknown): unknown {
  const packed = value as ReturnType<typeof pack>;
  return 'copy' in packed ? copy(packed.copy) : decode(packed);
}

/** Returns a part's reply from the result of its round, which is an error only after a timeout. */
export const partReply = (result: HandlerReply): HandlerReply =>
  'error' in result ? result : (unpack((result.value as unknown[])[0]) as HandlerReply);

/** `failed` keeps only plain data. This adds any data that an actor could send. */
export function withData(error: HandlerFailure, data: HandlerFailure['data']): HandlerReply {
  try {
    return { error: { ...error, data: copyData(data) } };
  } catch {
    return { error };
  }
}
