import { describe, expect, it } from 'vitest';
import { relink } from '../manual/copy.ts';
import { checkLinks } from './links.ts';

const FENCE = '```';
const TARGETS = [
  {
    path: 'docs/b.md',
    text: `# B\n\n## 4. Run \`it\`, now\n\n## Same\n\n## Same\n\n${FENCE}sh\n# comment\n${FENCE}\n`,
  },
  { path: 'examples/hello/main.ts', text: '' },
  { path: 'examples/README.md', text: '# Examples' },
];
const check = (text: string) => checkLinks([{ path: 'docs/a.md', text }, ...TARGETS]);

describe('checkLinks', () => {
  it('accepts files, folders, headings and external URLs', () => {
    const links = ['b.md', 'b.md#4-run-it-now', 'b.md#same-1', '../examples/hello/', '../examples#examples', '#a'];
    expect(check(`# A\n${[...links, 'https://example.org/x'].map((to) => `[x](${to})`).join(' ')}`)).toEqual([]);
  });

  it('reports a missing file with its line', () => {
    expect(check('\n![`on[kind]` drawn](c.svg)')).toEqual([
      { path: 'docs/a.md', line: 2, problem: 'links to docs/c.svg, which does not exist' },
    ]);
  });

  it.each(['b.md#other', 'b.md#comment', 'b.md#same-2', '#b', '../examples/hell'])('reports %s', (target) => {
    expect(check(`[x](${target})`)).toHaveLength(1);
  });

  it('ignores code', () => {
    expect(check(`\`on[kind](state)\`\n${FENCE}ts\non[kind](state);\n${FENCE}`)).toEqual([]);
  });
});

describe('relink', () => {
  it('follows moved pages, and replaces other links with their paths', () => {
    const text = '[a](#a) [all](../examples#top) [hello](../examples/hello) [examples/hello](../examples/hello)';
    const layout = new Map([['examples/README.md', 'site/examples/index.md']]);
    expect(relink({ path: 'docs/a.md', text }, 'site/a.md', layout)).toBe(
      '[a](#a) [all](examples/index.md#top) hello (`examples/hello`) `examples/hello`',
    );
  });
});
