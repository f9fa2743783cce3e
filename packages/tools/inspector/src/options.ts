import { mustHaveOnly, optionInvalid, System } from '@troupe/actors';
import { mustBeBoolean, mustBeInteger } from '@troupe/service-kit';

/** Identifies the value that `redact` is given. */
export interface RedactSubject {
  /** What the value belongs to. */
  readonly kind: 'actor' | 'dead-letter' | 'entity' | 'saga' | 'workflow' | 'queue';
  /** The name of the definition or the queue. */
  readonly type: string;
  /** The name of the actor, the key of the entity, or the id of the run or the message. */
  readonly id: string;
  /** Which of its values this is, such as `state`, `payload`, `input` or `result of pay`. */
  readonly label: string;
}

/** What a process lets an inspector see and do. */
export interface AccessOptions {
  /**
   * Shows the state of actors and entities, the payloads of dead letters, and the inputs and results of runs.
   *
   * @default false
   */
  readonly state?: boolean;
  /**
   * Returns what to show instead of a value. It runs on the main node, and gets a shortened JSON copy that it may
   * modify. If it throws or returns a promise, the value is not shown.
   */
  readonly redact?: (value: unknown, subject: RedactSubject) => unknown;
  /**
   * Allows killing a node, transferring leadership, and retrying or cancelling work.
   *
   * @default false
   */
  readonly actions?: boolean;
}

/** Options of `inspect`. */
export interface InspectOptions extends AccessOptions {
  /**
   * The address to listen on. The inspector has no TLS, so reach it from another machine through a tunnel or a proxy.
   *
   * @default '127.0.0.1'
   */
  readonly host?: string;
  /** @default a free port */
  readonly port?: number;
  /**
   * The secret that every request must carry: 16 to 256 letters, digits, `-` and `_`. With a fixed token and port, an
   * open page reconnects after the process restarts.
   *
   * @default 256 random bits
   */
  readonly token?: string;
  /** Host names that the page may be opened under, besides `host`, `localhost` and the loopback addresses. */
  readonly allowedHosts?: readonly string[];
}

const ACCESS_OPTIONS = ['state', 'redact', 'actions'];

/** @throws TROUPE_OPTION_INVALID */
export function checkAccess(caller: string, system: System, options: AccessOptions, others: string[] = []): void {
  if (!(system instanceof System))
    throw optionInvalid(`the first argument of ${caller}`, 'a system from createSystem', system);
  mustHaveOnly(caller, options, [...ACCESS_OPTIONS, ...others]);
  const { state = false, actions = false, redact } = options;
  mustBeBoolean('state', state);
  mustBeBoolean('actions', actions);
  if (redact !== undefined && typeof redact !== 'function') throw optionInvalid('redact', 'a function', redact);
}

/** @throws TROUPE_OPTION_INVALID */
export function checkInspect(system: System, options: InspectOptions): void {
  checkAccess('inspect', system, options, ['host', 'port', 'token', 'allowedHosts']);
  const { host, port = 0, token, allowedHosts = [] } = options;
  if (host !== undefined && !isHost(host)) throw optionInvalid('host', 'a host name or an IP address', host);
  mustBeInteger('port', port, 0, 65_535);
  // The message must not contain the token.
  if (token !== undefined && !(typeof token === 'string' && /^[\w-]{16,256}$/.test(token)))
    throw optionInvalid('token', "16 to 256 letters, digits, '-' and '_'", 'another value');
  if (!Array.isArray(allowedHosts) || !allowedHosts.every(isHost))
    throw optionInvalid('allowedHosts', 'a list of host names without ports', allowedHosts);
}

/** Returns a host as it is written in a URL. */
export const urlHost = (host: string): string => (host.includes(':') ? `[${host}]` : host.toLowerCase());

const isHost = (host: unknown): boolean =>
  typeof host === 'string' && /^[\w.:-]+$/.test(host) && URL.canParse(`http://${urlHost(host)}`);
