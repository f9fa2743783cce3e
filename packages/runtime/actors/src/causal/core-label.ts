/** Names the input of a core in a trace. Every member receives only `message` and `request`, which tell a reader nothing. */

/** Separates a message's kind from its label in the trace memory. */
export const LABEL_MARK = '\0';
/** The label of the request with which health checks and the inspector poll a member. */
export const STATUS_POLL = 'troupe/status';

const DEPTH_MAX = 8;

/** Returns the names of the called handlers, the innermost `kind`, a step such as `timeout`, or else ''. */
export function coreLabel(input: unknown, depth = 0): string {
  if (typeof input !== 'object' || input === null || depth > DEPTH_MAX) return '';
  const { kind, handler, calls, part, message, request, step } = input as Record<string, unknown>;
  if (depth === 0 && kind === 'status') return STATUS_POLL;
  if (depth === 0 && 'life' in input && typeof Object(step).what === 'string') return Object(step).what;
  if (typeof handler === 'string') return handler;
  if (kind === 'calls' && Array.isArray(calls))
    return [...new Set(calls.map((call) => coreLabel(call, DEPTH_MAX)))].join(', ');
  const inner = coreLabel(message ?? request, depth + 1);
  if (kind === 'part' && typeof part === 'string') return `${part}.${inner}`;
  return inner === '' && typeof kind === 'string' ? kind : inner;
}
