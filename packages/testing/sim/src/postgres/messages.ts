/** The framing of PostgreSQL's wire protocol, version 3. */

export interface Message {
  /** One letter. Its meaning depends on the direction. */
  readonly type: string;
  readonly body: Buffer;
}

/** Builds a message. A string gets a terminator, and a number has 32 bits. */
export function message(type: string, ...fields: readonly (string | number | Uint8Array)[]): Message {
  const parts = fields.map((field) => {
    if (typeof field === 'string') return Buffer.from(`${field}\0`);
    return typeof field === 'number' ? int32(field) : field;
  });
  return { type, body: Buffer.concat(parts) };
}

export const SYNC = message('S');

export function encode(messages: readonly Message[]): Buffer {
  return Buffer.concat(messages.flatMap(({ type, body }) => [Buffer.from(type), int32(4 + body.length), body]));
}

/** Returns the complete messages, and the bytes that follow them. */
export function decode(bytes: Buffer): { readonly messages: Message[]; readonly rest: Buffer } {
  const messages: Message[] = [];
  let rest = bytes;
  while (rest.length >= 5 && rest.length > rest.readUInt32BE(1)) {
    const end = Math.max(5, 1 + rest.readUInt32BE(1));
    messages.push({ type: rest.toString('latin1', 0, 1), body: rest.subarray(5, end) });
    rest = rest.subarray(end);
  }
  return { messages, rest };
}

/** Returns the terminated string at an offset. */
export function stringAt(body: Buffer, offset = 0): string {
  return body.toString('utf8', offset, body.indexOf(0, offset));
}

/** Returns the offset of the name of the prepared statement in a client's message, if it has one. */
export function statementOffset({ type, body }: Message): number | undefined {
  if (type === 'P') return 0;
  if (type === 'B') return body.indexOf(0) + 1;
  return (type === 'D' || type === 'C') && body.toString('latin1', 0, 1) === 'S' ? 1 : undefined;
}

/** Returns the text of a Query or Parse message. */
export function sqlOf({ type, body }: Message): string {
  return stringAt(body, type === 'P' ? body.indexOf(0) + 1 : 0);
}

/** Returns the command tags in a server's answer, such as `UPDATE 1`. */
export function tagsOf(answer: readonly Message[]): string[] {
  return answer.filter(({ type }) => type === 'C').map(({ body }) => stringAt(body));
}

/** Returns the first error in a server's answer. */
export function errorOf(answer: readonly Message[]): { readonly code: string; readonly text: string } | undefined {
  const fields = answer
    .find(({ type }) => type === 'E')
    ?.body.toString()
    .split('\0');
  const field = (kind: string): string => fields?.find((text) => text.startsWith(kind))?.slice(1) ?? '';
  return fields && { code: field('C'), text: field('M') };
}

/** Describes a server's answer by its error, or by its last command and the first value that it returns. */
export function answerText(answer: readonly Message[]): string | undefined {
  const row = answer.find(({ type }) => type === 'D');
  const tag = tagsOf(answer).at(-1);
  return errorOf(answer)?.text ?? (tag && `done ${tag}${row === undefined ? '' : `: ${firstColumn(row)}`}`);
}

/** Returns the first value of a DataRow message as text. Null is empty. */
export function firstColumn({ body }: Message): string {
  return body.length < 6 ? '' : body.toString('utf8', 6, 6 + body.readInt32BE(2));
}

function int32(value: number): Buffer {
  const bytes = Buffer.alloc(4);
  bytes.writeInt32BE(value);
  return bytes;
}
