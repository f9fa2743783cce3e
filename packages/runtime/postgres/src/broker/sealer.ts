/**
 * Turns messages into the payloads of notifications, which any role in the database could otherwise read or forge.
 *
 * A payload is the base64 of a header, the ciphertext and the tag of AES-256-GCM. The header has the version (1 byte),
 * the sender's random id (16), a counter (6) and flags (1). It is authenticated together with the channel. Each sender
 * has a key of its own, derived from the shared one, so its counter is a unique nonce. The counter also exposes replays,
 * and makes all payloads distinct: PostgreSQL folds equal notifications of one transaction into one.
 */

import {
  createCipheriv,
  createDecipheriv,
  createHmac,
  createSecretKey,
  type KeyObject,
  randomBytes,
} from 'node:crypto';

const VERSION = 1;
const CIPHER = 'aes-256-gcm';
const [ID_AT, COUNTER_AT, FLAGS_AT, HEADER_BYTES] = [1, 17, 23, 24];
const [COUNTER_BYTES, NONCE_BYTES, TAG_BYTES] = [6, 12, 16];
const [IS_FIRST, IS_LAST] = [1, 2];
/** A payload must be shorter than 8,000 bytes. */
const FRAGMENT_BYTES = (7_996 / 4) * 3 - HEADER_BYTES - TAG_BYTES;
/** The most senders and channel names that are remembered. The oldest is forgotten first. */
const CACHE_MAX = 4_096;

interface Sender {
  readonly key: KeyObject;
  counter: number;
  /** The start of a message whose last fragment has not arrived. */
  fragments: Buffer[] | undefined;
}

export class Sealer {
  private readonly secret: Uint8Array;
  private readonly id = randomBytes(COUNTER_AT - ID_AT).toString('hex');
  private readonly key: KeyObject;
  private counter = 0;
  private readonly senders = new Map<string, Sender>();
  private readonly channels = new Map<string, string>();

  constructor(secret: Uint8Array) {
    this.secret = secret;
    this.key = this.keyOf(this.id);
  }

  /** Returns a subject's channel: an SQL identifier that cannot be guessed without the key. */
  channelOf(subject: string): string {
    return (
      this.channels.get(subject) ??
      remember(this.channels, subject, `troupe_${this.derive(`channel ${subject}`).toString('hex', 0, 16)}`)
    );
  }

  /** Returns the id of the advisory lock that a subject's subscribers share. Every role can see these ids. */
  lockOf(subject: string): bigint {
    return this.derive(`lock ${subject}`).readBigUInt64BE() >> 1n;
  }

  /** Returns the payloads of a message. They must be sent in order. */
  seal(channel: string, data: Uint8Array): string[] {
    const payloads: string[] = [];
    for (let at = 0; at === 0 || at < data.length; at += FRAGMENT_BYTES) {
      const header = Buffer.allocUnsafe(HEADER_BYTES);
      header[0] = VERSION;
      header.write(this.id, ID_AT, 'hex');
      header.writeUIntBE(++this.counter, COUNTER_AT, COUNTER_BYTES);
      header[FLAGS_AT] = (at === 0 ? IS_FIRST : 0) | (at + FRAGMENT_BYTES >= data.length ? IS_LAST : 0);
      const cipher = createCipheriv(CIPHER, this.key, nonceOf(header)).setAAD(associatedData(header, channel));
      const body = cipher.update(data.subarray(at, at + FRAGMENT_BYTES));
      payloads.push(Buffer.concat([header, body, cipher.final(), cipher.getAuthTag()]).toString('base64'));
    }
    return payloads;
  }

  /**
   * Returns the message that a payload completes, unless this sealer has sent it.
   *
   * @throws if the payload is not authentic, or has been received before
   */
  open(channel: string, payload: string): Uint8Array | undefined {
    const bytes = Buffer.from(payload, 'base64');
    if (bytes.length < HEADER_BYTES + TAG_BYTES || bytes[0] !== VERSION) throw new Error('Unknown payload format.');
    const id = bytes.toString('hex', ID_AT, COUNTER_AT);
    if (id === this.id) return undefined;
    const sender = this.senders.get(id) ?? { key: this.keyOf(id), counter: 0, fragments: undefined };
    const counter = bytes.readUIntBE(COUNTER_AT, COUNTER_BYTES);
    if (counter <= sender.counter) throw new Error('Repeated payload.');
    const decipher = createDecipheriv(CIPHER, sender.key, nonceOf(bytes));
    decipher.setAAD(associatedData(bytes, channel)).setAuthTag(bytes.subarray(-TAG_BYTES));
    const fragment = decipher.update(bytes.subarray(HEADER_BYTES, -TAG_BYTES));
    decipher.final();

    if (sender.counter === 0) remember(this.senders, id, sender);
    const flags = bytes.readUInt8(FLAGS_AT);
    const fragments = flags & IS_FIRST ? [] : counter === sender.counter + 1 ? sender.fragments : undefined;
    fragments?.push(fragment);
    sender.counter = counter;
    sender.fragments = flags & IS_LAST ? undefined : fragments;
    if (fragments === undefined || !(flags & IS_LAST)) return undefined;
    return fragments.length === 1 ? fragment : Buffer.concat(fragments);
  }

  private keyOf(sender: string): KeyObject {
    return createSecretKey(this.derive(`sender ${sender}`));
  }

  private derive(purpose: string): Buffer {
    return createHmac('sha256', this.secret).update(purpose).digest();
  }
}

/** The nonce ends with the counter. */
const nonceOf = (header: Buffer): Buffer => header.subarray(FLAGS_AT - NONCE_BYTES, FLAGS_AT);

const associatedData = (header: Buffer, channel: string): Buffer =>
  Buffer.concat([header.subarray(0, HEADER_BYTES), Buffer.from(channel)]);

function remember<T>(cache: Map<string, T>, key: string, value: T): T {
  if (cache.size >= CACHE_MAX) cache.delete(cache.keys().next().value as string);
  cache.set(key, value);
  return value;
}
