/** A bank in three versions. Each has its own unit, loses a handler and gains one, so the wrong code gives a wrong result. */

export interface State {
  /** The number of commands that have been applied. */
  position: number;
  /** The position of each switch. */
  readonly switches: readonly number[];
  /** The balance, under the name of the version's unit. */
  readonly balances: Record<string, number>;
}

/** The result of every command and read: the whole state, and the version of the code that has run. */
export interface Result extends State {
  readonly version: number;
}

export interface Call {
  readonly handler: string;
  readonly id: number;
}

interface Version {
  readonly unit: string;
  /** The new balance for each command. */
  readonly commands: Readonly<Record<string, (balance: number, id: number) => number>>;
  readonly reads: readonly string[];
}

const VERSIONS: readonly Version[] = [
  {
    unit: 'euros',
    commands: { round: (euros) => euros + 4, deposit: (euros, id) => 3 * euros + id, bonus: (euros) => euros + 1 },
    reads: ['count', 'audit'],
  },
  {
    unit: 'cents',
    commands: { count: (cents) => cents + 6, deposit: (cents, id) => 5 * cents + id, interest: (cents) => 2 * cents },
    reads: ['round', 'audit', 'statement'],
  },
  {
    unit: 'points',
    commands: { round: (points) => points + 8, deposit: (points, id) => 7 * points + id, fee: (points) => points + 9 },
    reads: ['count', 'audit', 'statement', 'ranking'],
  },
];

/** Each version moves these between its commands and its reads. Only the clients of a table call them. */
export const MOVING: readonly string[] = ['round', 'count'];
export const LATEST: number = VERSIONS.length;
const MODULUS = 1_000_003;

const at = (version: number): Version => VERSIONS[version - 1] as Version;

export const commandsOf = (version: number): string[] => Object.keys(at(version).commands);
export const readsOf = (version: number): readonly string[] => at(version).reads;
export const isRead = (handler: string, version: number = LATEST): boolean => readsOf(version).includes(handler);

/** Returns the first version that has a handler. */
export function firstVersionWith(handler: string): number {
  return 1 + VERSIONS.findIndex(({ commands, reads }) => handler in commands || reads.includes(handler));
}

export function init(version: number): State {
  return { position: 0, switches: [], balances: { [at(version).unit]: version } };
}

/** Converts a state of the version before. */
export function migrate(version: number, { position, switches, balances }: State): State {
  const balance = (100 * (balances[at(version - 1).unit] as number) + 1) % MODULUS;
  return { position, switches: [...switches, position], balances: { [at(version).unit]: balance } };
}

export function apply(version: number, state: State, { handler, id }: Call): Result {
  const { unit, commands } = at(version);
  state.balances[unit] = (commands[handler]?.(state.balances[unit] ?? 0, id) as number) % MODULUS;
  state.position++;
  return read(version, state);
}

export function read(version: number, { position, switches, balances }: State): Result {
  return { version, position, switches: [...switches], balances: { ...balances } };
}
