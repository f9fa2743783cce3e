/** The timeout in milliseconds. It is generous because test machines may be heavily loaded. */
const UNTIL_MAX = 120_000;

/**
 * Polls until `holds` returns a truthy value. Use it instead of a fixed delay.
 *
 * @throws (rejects) on timeout, with `what` in the message.
 */
export async function until(holds: () => unknown, what = 'it to hold'): Promise<void> {
  for (const start = performance.now(); !(await holds());) {
    if (performance.now() - start > UNTIL_MAX) throw new Error(`Expected ${what} within ${UNTIL_MAX} ms: ${holds}`);
    await new Promise((resolve) => setTimeout(resolve, 5));
  }
}
