/** One incarnation of the database's process. It accepts connections, and gives their requests turns in order of arrival. */
import type { Socket } from 'node:net';
import { countIn } from '../evidence.ts';
import { describePackets } from '../node/servers.ts';
import type { Environment } from '../processes/environment.ts';
import { type AdvisoryLock, AdvisoryLocks, INTERRUPT, type LockState } from './advisory-locks.ts';
import { Backend, unsupported } from './backend.ts';
import { BackendSession } from './backend-session.ts';
import { startedAt } from './catalog.ts';
import type { Engine } from './engine.ts';
import { answerText, decode, type Message } from './messages.ts';

/** A transaction that holds up others for this many ticks fails the run. Random faults are shorter by default. */
const BLOCKED_MAX = 30_000;
/** A wait of this many ticks is reported, because the application's timeouts may hide a longer one. */
const BLOCKED_REPORTED = 1_000;
const SQL_SHOWN_MAX = 100;
const STATES = { I: 'idle', T: 'idle in transaction', E: 'idle in transaction (aborted)' };
const UNITS: Readonly<Record<string, number>> = { s: 1_000, min: 60_000, h: 3_600_000, d: 86_400_000 };

const brief = (sql: string): string => sql.trim().replace(/\s+/g, ' ').slice(0, SQL_SHOWN_MAX);

export class Server {
  private readonly engine: Engine;
  private readonly environment: Environment;
  private readonly sessions = new Map<number, BackendSession>();
  private readonly locks = new AdvisoryLocks(this.sessions, () => this.serve());
  private readonly backend: Backend;
  private queue: { readonly session: BackendSession; readonly request: readonly Message[] }[] = [];
  private blockedTimers: NodeJS.Timeout[] = [];

  constructor(engine: Engine, environment: Environment) {
    this.engine = engine;
    this.environment = environment;
    this.backend = new Backend(engine, this.sessions);
    engine.query(startedAt(new Date()));
    engine.onRequest = (name, ...args) => {
      const reply = this.functions(this.backend.current as BackendSession)[name]?.(...args) ?? '';
      return typeof reply === 'string' ? reply : JSON.stringify(reply);
    };
  }

  connect(socket: Socket, pid: number): void {
    const session = new BackendSession(pid, socket);
    const cancel = (target: number): void => this.locks.cancel(this.sessions.get(target));
    this.sessions.set(pid, session);
    const labelled = (text: string | undefined): string | undefined => (text ? `#${pid} ${brief(text)}` : undefined);
    describePackets(
      socket,
      (bytes) => labelled(session.describe(decode(bytes).messages)),
      (bytes) => labelled(answerText(decode(bytes).messages)),
    );
    socket.on('error', () => {});
    socket.on('data', (bytes: Buffer) => {
      for (const request of session.receive(bytes, cancel)) this.queue.push({ session, request });
      this.serve();
    });
    // As in PostgreSQL, the requests that have arrived still run after the client has gone.
    socket.on('end', () => {
      this.queue.push({ session, request: [{ type: 'X', body: Buffer.alloc(0) }] });
      this.serve();
    });
    socket.on('close', () => this.serve());
  }

  private serve(): void {
    try {
      while (this.serveNext());
    } catch (error) {
      // An uncaught error would only restart this process.
      this.environment.loop.fail(error);
    }
  }

  private serveNext(): boolean {
    const { backend } = this;
    for (const session of this.sessions.values()) if (session.socket.destroyed) this.close(session);
    const ready = this.queue.filter(({ session }) => !this.locks.isWaiting(session));
    const next = ready.find(({ session }) => session === backend.current || backend.tryRelease());
    if (next !== undefined || ready.length === 0) this.blockedTimers.splice(0).forEach(clearTimeout);
    else if (this.blockedTimers.length === 0) this.watchBlocked();
    if (next === undefined) return false;
    const { session, request } = next;
    clearTimeout(session.idleTimer);
    // Requests within one tick get distinct timestamps, as they would on a real clock.
    const now = Date.now() * 1_000;
    this.engine.time = this.engine.time >= now && this.engine.time < now + 999 ? this.engine.time + 1 : now;
    if (request.at(-1)?.type === 'X') session.socket.destroy();
    else {
      const answer = request.length === 0 ? backend.accept(session) : backend.run(session, request);
      if (answer === undefined) return true;
      this.answer(session, answer);
    }
    this.queue.splice(this.queue.indexOf(next), 1);
    return true;
  }

  private answer(session: BackendSession, answer: readonly Message[]): void {
    session.send(answer);
    const [setting, code, kind] =
      session.status === 'I'
        ? ['idle_session_timeout', '57P05', 'idle-session']
        : ['idle_in_transaction_session_timeout', '25P03', 'idle-in-transaction'];
    const canAsk = session.status === 'T' && session.isPinned && !session.isMidRequest;
    const value = canAsk ? this.engine.query(`SHOW ${setting}`)[0] : session.settings[setting];
    const [, count, unit = ''] = /(\d+)\s*(\w*)/.exec(value ?? '') ?? [];
    const expire = (): void => session.terminate(code, `terminating connection due to ${kind} timeout`);
    if (Number(count) > 0) session.idleTimer = setTimeout(expire, Number(count) * (UNITS[unit] ?? 1));
  }

  private close(session: BackendSession): void {
    clearTimeout(session.idleTimer);
    clearTimeout(session.wait?.timer);
    this.sessions.delete(session.pid);
    this.queue = this.queue.filter((entry) => entry.session !== session);
    this.backend.close(session);
  }

  private watchBlocked(): void {
    const { evidence, loop } = this.environment;
    const caveat =
      'Some statements waited over a second for an open transaction. PostgreSQL makes only conflicting ones wait.';
    const sql = brief(this.backend.current?.lastSql ?? '');
    const feature = `concurrent transactions: a statement has waited ${BLOCKED_MAX} ms for a transaction that is idle after "${sql}"`;
    this.blockedTimers = [
      setTimeout(() => countIn(evidence.caveats, caveat), BLOCKED_REPORTED),
      setTimeout(() => loop.fail(unsupported(feature)), BLOCKED_MAX),
    ];
  }

  /** Implements the requests in `catalog.ts`. They run inside PGlite, which ignores exceptions. */
  private functions(session: BackendSession): Record<string, (...args: never[]) => unknown> {
    const { locks, sessions } = this;
    return {
      lock: (lock: AdvisoryLock, state: LockState) => locks.lock(session, lock, state),
      tryLock: (lock: AdvisoryLock) => locks.tryLock(session, lock),
      unlock: (lock: AdvisoryLock) => locks.unlock(session, lock),
      unlockAll: () => void (session.locks = session.locks.filter(({ isTransactional }) => isTransactional)),
      locks: (database: string) => locks.rows(database),
      pid: () => session.pid,
      channels: () => [...session.channels],
      pin: () => void (session.isPinned = true),
      setting(name: string | null, isLocal: boolean) {
        session.isPinned = true;
        session.isChanged ||= !isLocal;
        if (name?.includes('.')) session.customSettings.add(name.toLowerCase());
      },
      terminate(pid: number) {
        sessions.get(pid)?.terminate('57P01', 'terminating connection due to administrator command');
        return pid === session.pid ? INTERRUPT : sessions.has(pid);
      },
      cancel(pid: number) {
        locks.cancel(sessions.get(pid));
        return pid === session.pid ? INTERRUPT : sessions.has(pid);
      },
      activity: (datid: string) =>
        [...sessions.values()].map(({ pid, settings, status, wait, lastSql }) => ({
          datid,
          datname: 'postgres',
          pid,
          usename: settings['role'] ?? 'postgres',
          application_name: settings['application_name'] ?? '',
          backend_type: 'client backend',
          state: pid === session.pid || wait !== undefined ? 'active' : STATES[status],
          query: lastSql,
        })),
      unsupported: (feature: string) => {
        this.environment.loop.fail(unsupported(feature));
        return INTERRUPT;
      },
    };
  }
}
