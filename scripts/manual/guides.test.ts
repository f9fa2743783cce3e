import { expect, it } from 'vitest';
import { programsOf } from './guides.fixture.ts';

it.each([
  ['README.md', ['15', '11']],
  ['docs/tutorial.md', ['15', '16', '17', 'Cannot divide by zero.', '17']],
  ['docs/guides/supervision.md', ['The amount must be positive.', '100', 'Something broke.', '0']],
])('the program in %s prints what the page says', (page, lines) => {
  expect(programsOf(page)(['main.ts'])).toEqual(lines);
});
