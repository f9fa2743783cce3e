import { describe, expect, test } from 'vitest';
import type { Subject } from '../subjects/subject.ts';
import { parseOptions } from './options.ts';
import { plan } from './plan.ts';

const prepare = () => ({ run: async (count: number) => ({ sent: count, handled: count, milliseconds: 1 }) });

function subject(name: string, ...workloads: string[]): Subject {
  const local = Object.fromEntries(workloads.map((workload) => [workload, prepare]));
  return { name, kind: 'peer', note: '', suites: { local } };
}

const SUBJECTS = [
  subject('troupe', 'ping-pong', 'counting'),
  subject('troupe:async', 'ping-pong'),
  subject('nact', 'ping-pong', 'counting'),
];

function planned(...argv: string[]): readonly string[] {
  return plan(parseOptions(argv), SUBJECTS).map((job) => `${job.workload.name} ${job.subject.name}`);
}

describe('the plan', () => {
  test('has only the subjects that the headlines compare with --headline', () => {
    const jobs = plan(parseOptions(['--headline']), [...SUBJECTS, subject('erlang', 'ping-pong', 'big')]);
    expect(jobs.map((job) => `${job.workload.name} ${job.subject.name}`)).toEqual([
      'ping-pong troupe',
      'ping-pong troupe:async',
      'ping-pong erlang',
    ]);
    expect(() => planned('codec', '--headline')).toThrow('Expected a suite that has a headline, got codec');
  });

  test('has only the first workload of a suite with --first', () => {
    expect(planned('--first', '--subject', 'nact')).toEqual(['ping-pong nact']);
  });

  test('has one subject for each workload with --smoke', () => {
    expect(planned('--smoke', '--subject', 'troupe')).toEqual(['ping-pong troupe', 'counting troupe']);
  });

  test('orders jobs by workload, so that compared subjects run close together', () => {
    expect(planned('local')).toEqual([
      'ping-pong troupe',
      'ping-pong troupe:async',
      'ping-pong nact',
      'counting troupe',
      'counting nact',
    ]);
  });

  test('selects a subject’s variants with the subject', () => {
    expect(planned('local', '--subject', 'troupe')).toEqual([
      'ping-pong troupe',
      'ping-pong troupe:async',
      'counting troupe',
    ]);
    expect(planned('local', '--subject', 'troupe:async')).toEqual(['ping-pong troupe:async']);
  });

  test('selects a workload by the name of one of its results', () => {
    const latency: Subject = { ...SUBJECTS[0]!, suites: { threads: { 'ping-pong-latency': prepare } } };
    const jobs = plan(parseOptions(['threads', '--workload', 'ping-pong-p99']), [latency]);
    expect(jobs.map((job) => job.workload.name)).toEqual(['ping-pong-latency']);
  });

  test('rejects an unknown name and lists the known ones', () => {
    expect(() => planned('local', '--subject', 'akka')).toThrow(
      'Expected a subject of troupe, troupe:async, nact, got "akka"',
    );
    expect(() => planned('local', '--workload', 'ask-1')).toThrow(
      'Expected a workload of ping-pong, counting, got "ask-1"',
    );
  });

  test('rejects valid names whose combination selects nothing', () => {
    const subjects = [subject('troupe', 'ping-pong'), subject('nact', 'counting')];
    const options = parseOptions(['local', '--subject', 'nact', '--workload', 'ping-pong']);
    expect(() => plan(options, subjects)).toThrow('Expected a subject that has the workload ping-pong, got nact');
  });
});
