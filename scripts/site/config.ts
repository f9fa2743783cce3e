/** The VitePress configuration. The sidebar follows the headings and links of `docs/README.md`. */
import { withoutGroup } from '../manual/copy.ts';
import { linksOf, slugOf } from '../manual/markdown.ts';

/** Widens the text column, so that 80 columns of code fit. On a narrow screen, the home page's tour wraps. */
const STYLE = `
.VPDoc > .container > .content { padding-inline: 0 !important; }
.VPDoc .content-container { max-width: 56rem !important; }
.vp-doc div[class*='language-'] { --vp-code-font-size: 13px; }
.vp-doc div[class*='language-'] code { padding-inline: 16px; }
.vp-doc:is(._, ._index) div.language-text code { white-space: pre-wrap; }
`;

/** Returns the path of a repository file among the site's pages. */
export function pagePathOf(path: string): string {
  return withoutGroup(path).replace(/README\.md$/, 'index.md');
}

/** Returns the source of `pages/.vitepress/config.mjs`, for a site in `dist/site`. */
export function siteConfig(contents: string, entryPoints: readonly string[]): string {
  const manual = contents.split(/^## /m).flatMap((section) => {
    const items = linksOf('docs/README.md', section.replace(/^(?!- ).*$/gm, '')).map(({ text, path }) => {
      return { text, link: `/${pagePathOf(path)}` };
    });
    return items.length === 0 ? [] : [{ text: section.split('\n')[0], collapsed: false, items }];
  });
  const api = [{ text: 'API reference', items: entryPoints.map((text) => ({ text, link: `/api/${text}` })) }];
  const themeConfig = {
    search: { provider: 'local' },
    nav: [
      { text: 'Tutorial', link: '/docs/tutorial' },
      { text: 'Manual', link: '/docs/' },
      { text: 'API', link: '/api/troupe' },
    ],
    sidebar: { '/api/': api, '/': manual },
    outline: [2, 3],
  };
  return `export default {
  title: 'Troupe',
  description: 'Actors for TypeScript on every core, and distributed protocols you can trust.',
  outDir: '../html',
  head: [['link', { rel: 'icon', href: 'data:,' }], ['style', {}, ${JSON.stringify(STYLE)}]],
  vite: { build: { chunkSizeWarningLimit: 10_000 } },
  themeConfig: ${JSON.stringify(themeConfig)},
  // Pages are plain Markdown with GitHub's anchors. Angle brackets and braces in them are text, not Vue templates.
  markdown: {
    html: false,
    attrs: { disable: true },
    anchor: { slugify: ${slugOf} },
    config(md) {
      for (const rule of ['text', 'code_inline']) {
        const render = md.renderer.rules[rule];
        md.renderer.rules[rule] = (...args) => render(...args).replaceAll('{{', '&#123;&#123;');
      }
    },
  },
};
`;
}
