/** The control messages between the producer and the reader of a stream. */

import { fromRoot } from '../diagnostics/refused-path.ts';
import type { MessageSpecs } from '../nodes/control.ts';
import { ITEM, isCount, TIE } from '../nodes/wire.ts';
import type { Streams } from './streams.ts';

export type StreamMessage =
  | { readonly op: 'stream-item'; readonly stream: number; readonly value: unknown }
  | { readonly op: 'stream-end'; readonly stream: number; readonly error: unknown }
  | { readonly op: 'stream-credit'; readonly stream: number; readonly credit: number }
  | { readonly op: 'stream-cancel'; readonly stream: number };

const fields = [['stream', isCount]] as const;

export function streamMessages(streams: Streams): MessageSpecs<StreamMessage> {
  return {
    'stream-item': {
      fields,
      kind: ITEM,
      throwsIfBusy: true,
      handle: (from, { stream, value }) => streams.reader(from, stream)?.arrived(value),
      // End the stream, so that the reader does not skip an item.
      replace: (to, { stream }, refused): StreamMessage => {
        streams.source(stream, to)?.cancel();
        return { op: 'stream-end', stream, error: fromRoot(refused, 'value.value', 'item') };
      },
    },
    'stream-end': { fields, kind: TIE, handle: (from, { stream, error }) => streams.reader(from, stream)?.end(error) },
    'stream-credit': {
      fields: [...fields, ['credit', isCount]],
      handle: (from, { stream, credit }) => streams.source(stream, from)?.grant(credit),
    },
    'stream-cancel': { fields, kind: TIE, handle: (from, { stream }) => streams.source(stream, from)?.cancel() },
  };
}
