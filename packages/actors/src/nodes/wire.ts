/** The frames that nodes exchange. Small integers go in a frame's header, values in its payload. */

export const FrameType = { Tell: 1, Ask: 2, Reply: 3, Failure: 4, Control: 5 } as const;
export type FrameType = (typeof FrameType)[keyof typeof FrameType];

/** The two ways from one node to another: of messages, and of answers and what kernels say, which no full mailbox holds up. */
export const DATA = 0;
export const REPLY = 1;
export type Lane = typeof DATA | typeof REPLY;
export const LANES: readonly Lane[] = [DATA, REPLY];
export const laneOf = (type: number): Lane => (type <= FrameType.Ask ? DATA : REPLY);

/** How many kinds of messages a definition may have: they stay below the bits that mark a message as an ask. */
export const KINDS_MAX = 4_096;

/** In a control frame's kind: news, that nobody waits for. */
export const NEWS = 1;
/** The same: an item of a stream, also of that of events. */
export const ITEM = 2;
/** The same: it makes or ends a tie between nodes, such as a name or a monitor. One turn may have one for each of its actors. */
export const TIE = 3;

/** What a kernel says of a frame that it was handed. */
export const Verdict = { Taken: 0, Leave: 1, Held: 2 } as const;
export type Verdict = (typeof Verdict)[keyof typeof Verdict];

/** Where an actor is: the node's index and the id under which that node exported it. */
export type Address = readonly [node: number, id: number];

/** A ref inside a message: address, type's key, kinds, name. */
export type RefData = readonly [
  node: number,
  id: number,
  key: string,
  kinds: readonly string[],
  streams: readonly number[],
  name: string | null,
];

/** The program's own node, which keeps what there is one of in a system: names, offers, dead letters, the compute pool. */
export const HOME = 0;

/** Ids are 32 bits on the wire; 0 is none. */
export const ID_MAX = 0xffff_fffe;
/** In the place of an actor's id: it is the node itself. */
export const NOBODY = 0;

/** Who sent a frame, as a packed address; undefined: nobody that is an actor. */
export const packedSender = (node: number, id: number): number | undefined =>
  id === NOBODY ? undefined : node * 2 ** 32 + id;

export const isCount = (value: unknown): value is number => Number.isSafeInteger(value) && (value as number) >= 0;
export const isId = (value: unknown): value is number => isCount(value) && value > 0 && value <= ID_MAX;
export const isAddress = (value: unknown): value is Address =>
  Array.isArray(value) && value.length === 2 && isCount(value[0]) && isId(value[1]);
