import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, inject, test } from 'vitest';
import { NPM_INSTALL, Project } from './project.fixture.ts';

const IS_SHORT = process.env['TROUPE_LONG'] === 'short';

/** Each template's simulation suggests its mistake to the reader. */
const TEMPLATES = [
  {
    template: 'actors',
    output: 'Counted 15 words.',
    mistake: ['counter.ts', /await counter\.ask\.add\(words\);/, '$& $&', 'no word is counted twice'],
  },
  {
    template: 'durable',
    output: 'Receipt for order ann-1: tea',
    mistake: ['simulation.ts', /, \{ requestId \}/, '', 'each checkout makes one order'],
  },
  {
    template: 'protocol',
    output: 'n3 reads 1.',
    mistake: ['register.ts', /yield\* majority\.set\(entry\);/, '', 'linearizable'],
  },
] as const;

test.each(TEMPLATES.filter(({ template }) => !IS_SHORT || template === 'durable'))(
  'the template $template installs and passes its scripts',
  async ({ template, output, mistake }) => {
    const troupe = join(inject('installed'), 'node_modules/.bin/troupe');
    const parent = new Project(join(inject('outside'), `init-${template}`), {});
    await parent.run(troupe, 'init', 'app', '--template', template);
    const folder = join(parent.folder, 'app');
    const read = (file: string) => readFileSync(join(folder, file), 'utf8');
    const project = new Project(folder, { 'package.json': read('package.json') });

    await project.run(...NPM_INSTALL);
    await project.run('npm', 'run', 'check');
    expect(await project.run('npm', 'start')).toContain(output);
    expect(await project.run('npm', 'test')).toMatch(/pass 1\b/);
    await project.run(
      'npm',
      'run',
      'sim',
      '--',
      '--workers',
      '1',
      ...(IS_SHORT ? ['--seeds=5', '--max-seeds=50'] : []),
    );
    await project.run('npm', 'run', 'bench', '--', '--seconds', '0.2');
    if (IS_SHORT) return;

    const [file, correct, wrong, property] = mistake;
    writeFileSync(join(folder, file), read(file).replace(correct, wrong));
    await expect(project.run('npm', 'run', 'sim', '--', '--workers', '1')).rejects.toThrow(property);
  },
);
