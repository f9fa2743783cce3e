/** Generates the manual's page of defaults from the table. */
import { BEHAVIOURS, type Behaviour } from '../../packages/runtime/actors/src/defaults/behaviours.ts';

export const DEFAULTS_PAGE_PATH = 'docs/reference/defaults.md';

const INTRODUCTION = `# Defaults

<!-- Generated from packages/runtime/actors/src/defaults/behaviours.ts by npm run fix. -->

The \`defaults\` option chooses the release whose behaviour a program gets. Installing a later Troupe does not change it. Use \`'recommended'\` in a new program, as the rest of this manual does. It is another spelling of \`'0.4'\`, which reports show. This list is closed, so its meaning never changes.

\`\`\`ts
import { createSystem } from 'troupe';

await using system = await createSystem({ defaults: 'recommended' });
\`\`\`

\`testSystem\` and simulations take the same option. A simulated process gets the defaults that it passes to \`createSystem\`, as in production. An explicit option, such as an actor's \`lateSends\`, overrides its default.

Without the option, a program gets \`'0.3'\`. The first time that it depends on a superseded behaviour, it logs a warning whose field \`supersededDefault\` names a heading below. \`'0.2'\` equals \`'0.3'\` except where it is listed.

A cluster can change its defaults one process at a time, and change them back. See [Choosing the new defaults](../guides/upgrading-older.md#choosing-the-new-defaults).
`;

export function renderDefaultsPage(): string {
  const sections = Object.entries<Behaviour>(BEHAVIOURS).map(([name, { current, risk, earlier }]) => {
    const oldest = earlier === undefined ? '' : `- **0.2:** ${earlier}\n`;
    return `## ${name}\n\n- **Recommended:** ${current}\n- **0.3:** ${risk}\n${oldest}`;
  });
  return [INTRODUCTION, ...sections].join('\n');
}
