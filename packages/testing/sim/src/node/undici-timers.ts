/**
 * Moves the `headersTimeout` and `bodyTimeout` of an undici connection to its own thread. undici drives all of them with
 * one timer, which would pause and end with the first thread that used it.
 */
import type { Socket } from 'node:net';
import { privateField } from './stand-in.ts';

/** The bit of a timeout's type that selects the shared timer. */
const USE_FAST_TIMER = 1;

interface Parser {
  timeoutType: number;
  setTimeout(delay: number, type: number): void;
}

export function useOwnTimers(socket: Socket): void {
  // undici adds its listeners right after it has created the parser.
  socket.on('newListener', function adapt() {
    const parser = privateField<Parser>(socket, 'parser');
    if (parser === undefined) return;
    socket.off('newListener', adapt);
    const { setTimeout } = parser;
    parser.setTimeout = (delay, type) => {
      setTimeout.call(parser, delay, type & ~USE_FAST_TIMER);
      parser.timeoutType = type;
    };
  });
}
