/** The command line. */
import { parseArgs } from 'node:util';

const USAGE = `Usage: node examples/shop/main.ts [options]

Runs generated orders through an online store while nodes are killed, and then audits its books.
Exits with 0 if the audit passes, 1 if it fails, and 2 if an option is invalid.

  --orders N      the number of orders, up to 100000 (default: 20000)
  --customers N   the number of orders in progress at a time, up to 5000 (default: 512)
  --tamper        charge for an order that does not exist, to see the audit fail
  --json          print the report as one JSON object, without progress
  -h, --help      print this help`;

export interface Options {
  readonly orders: number;
  readonly customers: number;
  readonly isTampering: boolean;
  readonly isJson: boolean;
}

/** Returns the options, or exits after printing the help or an error. */
export function parseOptions(): Options {
  try {
    const { values } = parseArgs({
      options: {
        orders: { type: 'string', default: '20000' },
        customers: { type: 'string', default: '512' },
        tamper: { type: 'boolean', default: false },
        json: { type: 'boolean', default: false },
        help: { type: 'boolean', short: 'h' },
      },
    });
    if (values.help === true) {
      console.log(USAGE);
      process.exit(0);
    }
    const orders = count('--orders', values.orders, 100_000);
    const customers = count('--customers', values.customers, 5_000);
    return { orders, customers, isTampering: values.tamper, isJson: values.json };
  } catch (error) {
    console.error(`${(error as Error).message}\n\n${USAGE}`);
    process.exit(2);
  }
}

function count(option: string, text: string, max: number): number {
  if (/^[1-9]\d*$/.test(text) && Number(text) <= max) return Number(text);
  throw new Error(`Expected ${option} to be an integer from 1 to ${max}, got '${text}'.`);
}
