import { cost, type Workload } from './workload.ts';

export const CAS_HISTORIES = 100;
export const CAS_OPERATIONS = 100;
export const CAS_CLIENTS = 5;
export const KEY_VALUE_OPERATIONS = 2_000;
export const KEY_VALUE_CLIENTS = 50;
export const KEY_VALUE_KEYS = 10;
export const LIST_APPEND_TRANSACTIONS = 10_000;
export const LIST_APPEND_CLIENTS = 20;
export const LIST_APPEND_KEYS = 100;

/** The time to check recorded histories. The first sample runs cold code, as a single real check does. */
export const CHECK: readonly Workload[] = [
  {
    name: 'cas-register-100',
    about: `Checks ${CAS_HISTORIES} compare-and-set register histories, each with ${CAS_OPERATIONS} operations by ${CAS_CLIENTS} clients. A quarter of them are not linearizable.`,
    results: [cost('cas-register-100', 'ms')],
    count: CAS_HISTORIES,
    fixed: true,
  },
  {
    name: 'kv-2000',
    about: `Checks a history of ${KEY_VALUE_OPERATIONS} gets, puts and appends on ${KEY_VALUE_KEYS} keys by ${KEY_VALUE_CLIENTS} clients.`,
    results: [cost('kv-2000', 'ms')],
    count: KEY_VALUE_OPERATIONS,
    fixed: true,
  },
  {
    name: 'list-append-10k',
    about: `Checks ${LIST_APPEND_TRANSACTIONS} transactions for strict serializability. ${LIST_APPEND_CLIENTS} clients append to and read ${LIST_APPEND_KEYS} lists.`,
    results: [cost('list-append-10k', 'ms')],
    count: LIST_APPEND_TRANSACTIONS,
    fixed: true,
  },
];
