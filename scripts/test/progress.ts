/**
 * A Vitest reporter for `npm test`, which prints a line for each twentieth of the files. Many tests crash actors on
 * purpose, and the logs of their threads bypass Vitest's console. This reporter writes that output to a file.
 */
import { createWriteStream, mkdirSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { Reporter, TestModule, Vitest } from 'vitest/node';

const LOG = join('dist', 'test-output.log');
const LINES = 20;

export default class TestProgress implements Reporter {
  private readonly start = performance.now();
  private total = 0;
  private ended = 0;
  private failed = 0;
  private print: (line: string) => void = () => {};

  onInit({ logger, config }: Vitest): void {
    const path = join(config.root, LOG);
    mkdirSync(dirname(path), { recursive: true });
    // Vitest pipes each test process to these streams. Its own report of failures uses the original ones.
    logger.errorStream = createWriteStream(path);
    logger.outputStream = logger.errorStream;
    this.print = (line) => logger.log(line);
  }

  onTestRunStart(files: readonly unknown[]): void {
    this.total = files.length;
  }

  onTestModuleEnd(module: TestModule): void {
    if (module.state() === 'failed') this.failed++;
    const lineOf = (files: number): number => Math.floor((LINES * files) / this.total);
    if (lineOf(++this.ended) === lineOf(this.ended - 1)) return;
    const seconds = Math.round((performance.now() - this.start) / 1_000);
    this.print(`${this.ended} of ${this.total} files after ${seconds} s, ${this.failed} failed`);
  }

  onTestRunEnd(_modules: unknown, _errors: unknown, reason: string): void {
    if (reason === 'failed') this.print(`The output of the tests is in ${LOG}.`);
  }
}
