import { describe, expect, test } from 'vitest';
import { SUITE_NAMES } from '../workloads/suites.ts';
import { parseOptions, USAGE } from './options.ts';

describe('the options', () => {
  test('run every suite in full by default', () => {
    const options = parseOptions([]);
    expect(options).toEqual({
      suites: SUITE_NAMES,
      subjects: [],
      workloads: [],
      quick: false,
      smoke: false,
      headline: false,
      first: false,
      json: undefined,
      list: false,
      help: false,
    });
  });

  test('run named suites once each, in the standard order', () => {
    expect(parseOptions(['threads', 'local', 'threads']).suites).toEqual(['local', 'threads']);
  });

  test('subjects and workloads may be repeated, and separated by commas', () => {
    const options = parseOptions(['--subject', 'nact,comedy', '--subject', 'limit', '--workload', 'ask-1,ask-16']);
    expect(options.subjects).toEqual(['nact', 'comedy', 'limit']);
    expect(options.workloads).toEqual(['ask-1', 'ask-16']);
  });

  test('reject an unknown suite and list the known ones', () => {
    expect(() => parseOptions(['locl'])).toThrow(`Expected a suite of ${SUITE_NAMES.join(', ')}, got "locl"`);
  });

  test('reject an unknown option', () => {
    expect(() => parseOptions(['--fast'])).toThrow('--fast');
  });

  test('reject an empty file name', () => {
    expect(() => parseOptions(['--json', ''])).toThrow('Expected a file name after --json');
  });

  test('the usage names every suite and every option', () => {
    for (const name of SUITE_NAMES) expect(USAGE).toContain(name);
    for (const name of ['--quick', '--headline', '--first', '--subject', '--workload', '--json', '--list', '--help'])
      expect(USAGE).toContain(name);
  });
});
