/** One client's connection, with the state that PostgreSQL would keep in its backend process. */
import type { Socket } from 'node:net';
import type { AdvisoryLock, LockWait } from './advisory-locks.ts';
import { decode, encode, type Message, message, sqlOf, statementOffset, stringAt } from './messages.ts';

const CANCEL_REQUEST = 80_877_102;
const PROTOCOL_MAJOR = 3;
const STARTUP_BYTES_MAX = 10_000;

export type Settings = Readonly<Record<string, string>>;

export class BackendSession {
  readonly pid: number;
  readonly socket: Socket;
  /** The parameters of the startup message, once it has arrived. */
  parameters: Settings | undefined = undefined;
  /** The settings to which `RESET` returns. Undefined until the server has accepted the session. */
  initialSettings: Settings | undefined = undefined;
  settings: Settings = {};
  /** The settings that an application has invented. PostgreSQL does not list them. */
  readonly customSettings = new Set<string>();
  /** Whether the settings, channels or temporary objects may have changed in this transaction. */
  isChanged = false;
  readonly channels = new Set<string>();
  /** The effects of LISTEN and UNLISTEN, which wait for the commit. */
  onCommit: (() => void)[] = [];
  readonly notifications: Message[] = [];
  locks: readonly AdvisoryLock[] = [];
  wait: LockWait | undefined = undefined;
  /** Idle, in a transaction, or in a failed transaction. */
  status: 'I' | 'T' | 'E' = 'I';
  /** Whether the client has sent a Flush, and not yet its Sync. */
  isMidRequest = false;
  /** Whether the transaction has state that a rollback would lose, apart from its writes. */
  isPinned = false;
  /** Set while the transaction is rolled back to let others run: the statement that begins it again. */
  resumeWith: string | undefined = undefined;
  /** In microseconds. */
  transactionStart = 0;
  idleTimer: NodeJS.Timeout | undefined = undefined;
  lastSql = '';
  /** The Parse message of each prepared statement. */
  readonly statements = new Map<string, Message>();
  private unread: Buffer = Buffer.alloc(0);
  private unfinished: Message[] = [];

  constructor(pid: number, socket: Socket) {
    this.pid = pid;
    this.socket = socket;
  }

  /** Returns the requests that the bytes complete. Each ends with a message that demands an answer. The startup is empty. */
  receive(bytes: Buffer, cancel: (pid: number) => void): Message[][] {
    this.unread = Buffer.concat([this.unread, bytes]);
    const requests: Message[][] = [];
    if (this.parameters === undefined) {
      this.readStartup(cancel);
      if (this.parameters === undefined) return [];
      requests.push([]);
    }
    const { messages, rest } = decode(this.unread);
    this.unread = rest;
    for (const next of messages) {
      if (!'BCDEHPQSX'.includes(next.type)) this.terminate('08P01', 'invalid frontend message type');
      else this.unfinished.push(next);
      if ('HQSX'.includes(next.type)) requests.push(this.unfinished.splice(0));
    }
    return requests;
  }

  send(messages: readonly Message[]): void {
    const due = this.status === 'I' && !this.isMidRequest ? this.notifications.splice(0) : [];
    const all = [...messages.slice(0, -1), ...due, ...messages.slice(-1)];
    if (all.length > 0 && this.socket.writable) this.socket.write(encode(all));
  }

  terminate(code: string, text: string): void {
    this.send([message('E', 'SFATAL', 'VFATAL', `C${code}`, `M${text}`, '')]);
    this.socket.destroy();
  }

  /** Records the statements that a request prepares, and returns the SQL that it runs. */
  register(request: readonly Message[]): string {
    const texts = request.flatMap((next) => {
      if (next.type === 'P') this.statements.set(stringAt(next.body), next);
      if (next.type === 'Q') return sqlOf(next);
      const parse = next.type === 'B' && this.statements.get(stringAt(next.body, statementOffset(next)));
      return parse ? sqlOf(parse) : [];
    });
    return texts.join(';\n');
  }

  /** Returns the first SQL in a packet that has not arrived yet. */
  describe(messages: readonly Message[]): string | undefined {
    const first = messages.find(({ type }) => 'BPQ'.includes(type));
    const source = first?.type === 'B' ? this.statements.get(stringAt(first.body, statementOffset(first))) : first;
    return source && sqlOf(source);
  }

  /** Makes the name of a prepared statement unique among the sessions. */
  qualify(next: Message): Message {
    const { type, body } = next;
    const offset = statementOffset(next);
    if (offset === undefined || body[offset] === 0) return next;
    return message(type, body.subarray(0, offset), Buffer.from(`${this.pid}/`), body.subarray(offset));
  }

  private readStartup(cancel: (pid: number) => void): void {
    if (this.unread.length < 8) return;
    const [length, version] = [this.unread.readUInt32BE(0), this.unread.readUInt32BE(4)];
    if (length > this.unread.length && length <= STARTUP_BYTES_MAX) return;
    const body = this.unread.subarray(8, length);
    this.unread = this.unread.subarray(length);
    if (version >> 16 === PROTOCOL_MAJOR) {
      const pairs = body.toString().matchAll(/([^\0]+)\0([^\0]*)\0/g);
      this.parameters = Object.fromEntries(pairs.map(([, name, value]) => [name, value]));
    } else if (length === 8) {
      // Declines encryption.
      this.socket.write('N');
    } else {
      if (version === CANCEL_REQUEST && body.length >= 4) cancel(body.readInt32BE());
      this.socket.destroy();
    }
  }
}
