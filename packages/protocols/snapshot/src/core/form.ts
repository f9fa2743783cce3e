/**
 * Validates the structure of a snapshot read from a file, or of a part received from a peer. The cores' own state and
 * messages are not validated.
 */

/** Returns the path of the first invalid part at or below `path`, or `undefined` if the value is valid. */
type Check = (value: unknown, path: string) => string | undefined;

const is =
  (holds: (value: unknown) => boolean): Check =>
  (value, path) =>
    holds(value) ? undefined : path;
const fields =
  (checks: Readonly<Record<string, Check>>): Check =>
  (value, path) => {
    if (typeof value !== 'object' || value === null) return path;
    for (const [name, check] of Object.entries(checks)) {
      const wrong = check((value as Readonly<Record<string, unknown>>)[name], `${path}.${name}`);
      if (wrong !== undefined) return wrong;
    }
    return undefined;
  };
const list =
  (check: Check): Check =>
  (value, path) => {
    if (!Array.isArray(value)) return path;
    for (const [at, item] of value.entries()) {
      const wrong = check(item, `${path}[${at}]`);
      if (wrong !== undefined) return wrong;
    }
    return undefined;
  };

const anything: Check = () => undefined;
const text = is((value) => typeof value === 'string');
const ticks = is((value) => typeof value === 'number' && value >= 0);
const label = is((value) => typeof value === 'string' || typeof value === 'number');
const name = is((value) => isName(value));

/** The maximum nesting depth of a name. It stops the check on a cyclic value. */
const LAYERS_MAX = 100;

function isName(value: unknown, layers = LAYERS_MAX): boolean {
  if (typeof value !== 'object' || value === null) return typeof value === 'string' || typeof value === 'number';
  const { scope, key, generation, name } = value as Readonly<Record<string, unknown>>;
  const isWrapped = typeof scope === 'number' || (typeof key === 'string' && typeof generation === 'number');
  return isWrapped && layers > 0 && isName(name, layers - 1);
}

const core = fields({
  timers: list(fields({ timer: name, left: ticks })),
  persists: list(fields({ token: name, record: anything })),
  failed: list(label),
  held: list(fields({ to: text, after: name })),
});
const channel = fields({ from: text, messages: list(anything) });
const part = fields({ node: text, core, channels: list(channel) });
const snapshot = fields({ id: text, core: text, initiator: text, parts: list(part) });

/** Returns whether an untrusted value is a well-formed `LocalSnapshot`. */
export const isPart = (value: unknown): boolean => part(value, '') === undefined;

/** Returns the path of the first invalid part, such as `snapshot.parts[0].core`, or `undefined` if there is none. */
export const malformedAt = (value: unknown): string | undefined => snapshot(value, 'snapshot');
