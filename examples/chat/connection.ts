/** Connects one WebSocket client to its room. */
import { promisify } from 'node:util';
import { isTroupeError, type System } from 'troupe';
import type { WebSocket } from 'ws';
import { type Message, type Post, Room } from './room.ts';

/** A frame from a client. The client chooses the id, and resends the frame until it is acknowledged. */
export interface ClientFrame extends Post {
  readonly id: string;
}

/** A frame to a client. The first `messages` frame of a connection is the history. */
export type ServerFrame = { readonly messages: readonly Message[] } | { readonly saved: string };

const LENGTH_MAX = { id: 64, author: 32, text: 1_000 } as const;
const Close = { Invalid: 1008, Failed: 1011 } as const;

export function connect(system: System, socket: WebSocket, name: string): void {
  const room = system.entity(Room, name);
  const closed = new AbortController();
  const { signal } = closed;
  const write = promisify<string, void>(socket.send.bind(socket));
  const send = (frame: ServerFrame): Promise<void> => write(JSON.stringify(frame));

  async function feed(): Promise<void> {
    for (let last = 0; !signal.aborted; ) {
      try {
        for await (const messages of room.stream.follow(last, { signal })) {
          // Waiting for the write applies backpressure to the stream.
          await send({ messages });
          last = messages.at(-1)?.number ?? last;
        }
      } catch (error) {
        // If the room has moved to another node, the loop reopens the stream.
        if (!isTroupeError(error, 'TROUPE_ENTITY_MOVED')) throw error;
      }
    }
  }

  async function receive(data: string): Promise<void> {
    const frame = parse(data);
    if (frame === undefined)
      return socket.close(Close.Invalid, 'Expected { id, author, text } within the length limits.');
    const { id, author, text } = frame;
    socket.pause();
    // The request id keeps a resent message from being added twice, even after a crash.
    await room.ask.post({ author, text }, { requestId: id }).finally(() => socket.resume());
    await send({ saved: id });
  }

  function fail(error: unknown): void {
    if (socket.readyState !== socket.OPEN) return;
    console.error(`Closing a connection to room ${JSON.stringify(name)}:`, error);
    socket.close(Close.Failed);
  }

  socket.on('close', () => closed.abort());
  socket.on('error', fail);
  socket.on('message', (data) => void receive(String(data)).catch(fail));
  feed().catch(fail);
}

function parse(data: string): ClientFrame | undefined {
  try {
    const frame = JSON.parse(data);
    const isValid = Object.entries(LENGTH_MAX).every(([field, max]) => {
      const value: unknown = frame[field];
      return typeof value === 'string' && value !== '' && value.length <= max;
    });
    return isValid ? frame : undefined;
  } catch {
    return undefined;
  }
}
