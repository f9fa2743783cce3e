/** PGlite, which is PostgreSQL compiled to WebAssembly, as a synchronous and repeatable function of its input. */
import { createHash } from 'node:crypto';
import type { Extension, Extensions, PGlite } from '@electric-sql/pglite';
import { simError } from '../errors.ts';
import { CATALOG, REQUEST_FOLDER } from './catalog.ts';
import { checkpoint, type Runtime } from './checkpoint.ts';
import { emptyCluster } from './empty-cluster.ts';
import { decode, encode, errorOf, firstColumn, type Message, message } from './messages.ts';

const SETTINGS = [
  'fsync=on',
  'shared_buffers=8MB',
  'timezone=UTC',
  'search_path="$user", public',
  // The tables of a run are small, so planning a prepared statement again costs more than a better plan saves.
  'plan_cache_mode=force_generic_plan',
];
/** Shortly before the clocks of a run start. */
const SCHEMA_TIME = Date.UTC(2023, 11, 31, 23, 59);
/** `pg_dump` encloses its output in two commands for psql, which are not SQL. */
const RESTRICTED = /^\\restrict (\w+)$(.*?)^\\unrestrict \1$/gms;
/** In PGlite's file system, which is in memory. */
const REPLY_FILE = '/reply';
/** PostgreSQL opens the random device again for each value, and none is longer than this. */
const RANDOM_BYTES = 1_024;

type Imports = Record<string, Record<string, unknown>>;

/** The peer dependency accepts any version, because a project may use another one for a different purpose. */
function wrongPGlite(cause?: unknown): Error {
  const text = 'simulatedPostgres needs PGlite 0.6. Run: npm install --save-dev @electric-sql/pglite@0.6';
  return simError('TROUPE_SIM_DEFINITION', text, { cause });
}

export class Engine {
  /** The wall clock, in microseconds. */
  time = SCHEMA_TIME * 1_000;
  /** Answers the functions in `catalog.ts`. While the schema is created, every lock is free. */
  onRequest: (name: string, ...args: never[]) => string = () => '1';
  private database!: PGlite;
  private restore: (() => void) | undefined = undefined;
  private entropy: Uint8Array = Buffer.alloc(0);

  /** @throws TROUPE_SIM_DEFINITION if PGlite is not installed, or the schema has an error. */
  static async start(schema: string, extensions: object): Promise<Engine> {
    const { PGlite } = await import('@electric-sql/pglite').catch((cause: unknown) => {
      throw wrongPGlite(cause);
    });
    if (PGlite.defaultStartParams === undefined) throw wrongPGlite();
    const engine = new Engine();
    engine.database = await PGlite.create({
      extensions: { ...(extensions as Extensions), virtualTime: engine.virtualTime() },
      loadDataDir: await emptyCluster(PGlite),
      startParams: [...PGlite.defaultStartParams, ...SETTINGS.flatMap((setting) => ['-c', setting])],
    });
    if (engine.query('SELECT extract(epoch FROM now())::bigint * 1000')[0] !== String(SCHEMA_TIME)) throw wrongPGlite();
    engine.interceptFiles();
    engine.query(`${CATALOG} SELECT setseed(0)`);
    const error = errorOf(engine.execute([message('Q', `${schema.replace(RESTRICTED, '$2')}\n; COMMIT; RESET ALL`)]));
    if (error !== undefined)
      throw simError('TROUPE_SIM_DEFINITION', `Cannot create the schema of simulatedPostgres: ${error.text}.`);
    engine.restore = checkpoint(engine.runtime);
    return engine;
  }

  /** Returns to the state after the schema was created, with new randomness. */
  reset(seed: Buffer): void {
    this.restore?.();
    this.entropy = seed;
    this.time = SCHEMA_TIME * 1_000;
    this.query(`SELECT setseed(${seed.readInt32BE() / 2 ** 31})`);
  }

  execute(messages: readonly Message[]): Message[] {
    const output: Buffer[] = [];
    const onRawData = (bytes: Uint8Array): void => void output.push(Buffer.from(bytes));
    // Without `syncToFs`, the call has finished when it returns.
    void this.database.execProtocolRawStream(encode(messages), { syncToFs: false, onRawData });
    return decode(Buffer.concat(output)).messages;
  }

  /** Runs the simulator's own SQL, and returns the first column of each row. */
  query(sql: string): string[] {
    const answer = this.execute([message('Q', sql)]);
    const error = errorOf(answer);
    if (error !== undefined) throw Object.assign(new Error(error.text), { code: error.code });
    return answer.filter(({ type }) => type === 'D').map(firstColumn);
  }

  private get runtime(): Runtime {
    return this.database.Module as unknown as Runtime;
  }

  /** Replaces the clocks. Alarms are dropped, because a statement takes no virtual time. */
  private virtualTime(): Extension {
    const setup: Extension['setup'] = async (database, options) => {
      this.database = database as PGlite;
      const clocks = {
        _setitimer_js: () => 0,
        // The C library rounds down.
        emscripten_date_now: () => (this.time + 0.5) / 1_000,
        clock_time_get: (_clock: number, _precision: bigint, address: number) => {
          new DataView(options.wasmMemory.buffer).setBigUint64(address, BigInt(this.time) * 1_000n, true);
          return 0;
        },
      };
      const instantiateWasm = (imports: Imports, done: unknown): unknown => {
        const functions = imports['env'] ?? {};
        for (const [name, clock] of Object.entries(clocks)) functions[name] = Object.assign(clock, functions[name]);
        return options.instantiateWasm(imports, done);
      };
      return { emscriptenOpts: { ...options, instantiateWasm } };
    };
    return { name: 'virtual time', setup };
  }

  private interceptFiles(): void {
    const { FS } = this.runtime;
    const { open } = FS;
    FS.open = (path, ...rest) => {
      const contents = this.contentsOf(String(path));
      if (contents === undefined) return open(path, ...rest);
      FS.writeFile(REPLY_FILE, contents);
      return open(REPLY_FILE, ...rest);
    };
  }

  private contentsOf(path: string): Uint8Array | undefined {
    if (path === '/dev/urandom')
      return (this.entropy = createHash('shake128', { outputLength: RANDOM_BYTES }).update(this.entropy).digest());
    // The dynamic linker's state is not part of the checkpoint.
    if (path.endsWith('.so') && this.restore !== undefined)
      return Buffer.from(this.onRequest('unsupported', `loading ${path} outside its schema` as never));
    if (!path.startsWith(REQUEST_FOLDER)) return undefined;
    const request: [string] = JSON.parse(Buffer.from(path.slice(REQUEST_FOLDER.length), 'hex').toString());
    return Buffer.from(this.onRequest(...request));
  }
}
