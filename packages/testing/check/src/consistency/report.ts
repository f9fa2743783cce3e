/** Wraps the sequential, causal and session checks as `Checker`s and formats their results. */

import type { Call, History, Operation } from '../history/history.ts';
import { describeCall } from '../models/call.ts';
import { casRegister } from '../models/register.ts';
import type { Checker, CheckReport, Verdict } from '../report.ts';
import { type CausalLevel, checkCausal } from './causal.ts';
import { checkSequential } from './sequential.ts';
import type { SessionGuarantee } from './session-order.ts';
import { checkSessions, type SessionViolation } from './sessions.ts';
import type { Violation } from './violation.ts';

/** A report shows only this many operations from the end of an order. */
const OPERATIONS_SHOWN = 8;

export const sequentialChecker: Checker = {
  name: 'sequential',
  summary: 'sequential consistency of registers by key: read, write, cas',
  check(history, options) {
    const calls = history as History<Call>;
    const result = checkSequential(calls, casRegister(options), options);
    if (result.verdict === 'unknown') {
      return report('sequential', history, 'unknown', [`the search reached its ${result.exhausted} limit`], result);
    }
    const indices = (operations: readonly Operation[]) => operations.map(({ index }) => index);
    if (result.verdict === 'ok') return report('sequential', history, 'ok', [], { order: indices(result.order) });
    const { order, blocked } = result;
    const last = order.slice(-OPERATIONS_SHOWN).map(described).join(', ') || 'nothing';
    const stuck = blocked.map((operation) => `stuck: ${described(operation)}`);
    const lines = [`the longest legal order has ${order.length} operations: … ${last}`, ...stuck];
    return report('sequential', history, 'illegal', lines, { order: indices(order), blocked: indices(blocked) });
  },
};

export function causalChecker(name: string, summary: string, level: CausalLevel): Checker {
  return {
    name,
    summary,
    check(history, options) {
      const { verdict, violations } = checkCausal(history as History<Call>, { ...options, level });
      return report(name, history, verdict, violations.map(worded), { level, violations: violations.map(plain) });
    },
  };
}

export function sessionChecker(name: string, summary: string, guarantees: readonly SessionGuarantee[]): Checker {
  return {
    name,
    summary,
    check(history, options) {
      const { verdict, violations } = checkSessions(history as History<Call>, { ...options, guarantees });
      const lines = violations.map((violation) => `${broken(violation)}: ${worded(violation)}`);
      const data = violations.map((violation) => ({ ...plain(violation), guarantees: violation.guarantees }));
      return report(name, history, verdict, lines, { guarantees, violations: data });
    },
  };
}

function report(
  model: string,
  { operations }: History,
  verdict: Verdict,
  lines: readonly string[],
  found: Readonly<Record<string, unknown>>,
): CheckReport {
  const processes = new Set(operations.map(({ process }) => process)).size;
  const summary = `${verdict}: ${operations.length} operations by ${processes} processes, model ${model}`;
  return {
    verdict,
    lines: [summary, ...lines],
    data: { ...found, verdict, model, operations: operations.length, processes },
  };
}

function worded({ name, explanation }: Violation<string>): string {
  return `${name}: ${explanation}`;
}

function broken({ guarantees }: SessionViolation): string {
  return guarantees.join(' with ') || 'any store';
}

function plain({ name, operations, because, explanation }: Violation<string>): Readonly<Record<string, unknown>> {
  return { name, operations: operations.map(({ index }) => index), because, explanation };
}

function described({ process, input, output }: Operation<Call>): string {
  const at = input.key === undefined ? '' : `${input.key}: `;
  return `${process} ${at}${describeCall(input, output)}`;
}
