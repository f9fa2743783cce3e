/** The connections of one run to the simulated PostgreSQL server. The model counts them, and makes statements fail. */
import pg from 'pg';

const SERVER = { host: 'db', user: 'app', database: 'app' };

/** Returns the SQL literal of a type or a key. */
export const storedText = (text: string): string => `'\\x${Buffer.from(text, 'utf16le').swap16().toString('hex')}'`;

interface Fault {
  readonly statement: RegExp;
  /** The fields of the error, such as the SQLSTATE in `code`. */
  readonly error: object;
  /** Whether the statement runs, and only its answer is lost. */
  readonly hasEffect?: boolean;
  times: number;
}

export class SqlLink {
  /** The options for a store. */
  readonly connection: Readonly<Record<string, unknown>>;
  readonly clients: Set<pg.Client> = new Set();
  statements = 0;
  fault: Fault | undefined = undefined;
  /** Delays the answer to the next matching statement. */
  hold: { readonly statement: RegExp; until(): Promise<unknown> } | undefined = undefined;

  constructor() {
    const link = this;
    class Client extends pg.Client {
      constructor(options: pg.ClientConfig) {
        super(options);
        link.clients.add(this.once('end', () => link.clients.delete(this)));
      }

      override query(statement: unknown): never {
        return link.#execute((statement as pg.QueryConfig).text, () =>
          super.query(statement as pg.QueryConfig),
        ) as never;
      }
    }
    this.connection = { ...SERVER, Client };
  }

  /** Gives `work` a connection of the application, which has no faults. */
  async session<T>(work: (client: pg.Client) => Promise<T>): Promise<T> {
    const client = new pg.Client(SERVER);
    await client.connect();
    return await work(client).finally(() => client.end());
  }

  async query(text: string): Promise<Record<string, unknown>[]> {
    return (await this.session((client) => client.query(text))).rows;
  }

  async #execute(text: string, send: () => Promise<unknown>): Promise<unknown> {
    const { fault, hold } = this;
    this.statements++;
    if (hold?.statement.test(text)) {
      this.hold = undefined;
      return await send().finally(hold.until);
    }
    if (!fault?.statement.test(text) || fault.times-- <= 0) return await send();
    if (fault.hasEffect) await send();
    throw Object.assign(new Error('failed on request'), fault.error);
  }
}
