/** Reads and rewrites the links and headings of Markdown, as GitHub interprets them. */
import { posix } from 'node:path';

export interface Link {
  /** The link as written, without the `!` of an image. */
  readonly source: string;
  readonly text: string;
  /** The target, relative to the repository's root. */
  readonly path: string;
  /** The anchor with its `#`, or an empty string. */
  readonly hash: string;
  readonly line: number;
}

const FENCE = /^ *```[\s\S]*?^ *``` *$/gm;
/** Code is matched first, so that `on[kind](state)` is not taken for a link. */
const CODE_OR_LINK = new RegExp(
  `${FENCE.source}|\`[^\`\\n]*\`|\\[((?:\`[^\`\\n]*\`|[^\\[\\]\`])*)\\]\\(([^)\\s]+)\\)`,
  'gm',
);

/** Replaces each relative link of the document at `path` with the result of `replace`. */
export function replaceLinks(path: string, markdown: string, replace: (link: Link) => string): string {
  return markdown.replace(CODE_OR_LINK, (source, text: string | undefined, target: string, offset: number) => {
    if (text === undefined || /^[a-z]+:/.test(target)) return source;
    const [, file = '', hash = ''] = /^([^#]*)(.*)$/.exec(target) ?? [];
    const resolved = file === '' ? path : posix.join(posix.dirname(path), file).replace(/\/$/, '');
    return replace({ source, text, path: resolved, hash, line: markdown.slice(0, offset).split('\n').length });
  });
}

/** Returns the relative links of the document at `path`. */
export function linksOf(path: string, markdown: string): Link[] {
  const links: Link[] = [];
  replaceLinks(path, markdown, (link) => {
    links.push(link);
    return link.source;
  });
  return links;
}

/** Returns the anchor of each heading, with its `#`. A repeated heading gets the suffix `-1`, `-2` and so on. */
export function anchorsOf(markdown: string): Set<string> {
  const anchors = new Set<string>();
  for (const [, heading = ''] of markdown.replace(FENCE, '').matchAll(/^#{1,6} +(.+)$/gm)) {
    const first = `#${slugOf(heading.replace(/\]\([^)]*\)/g, ''))}`;
    let anchor = first;
    for (let count = 1; anchors.has(anchor); count++) anchor = `${first}-${count}`;
    anchors.add(anchor);
  }
  return anchors;
}

/** Converts a heading's text to its anchor. */
export function slugOf(heading: string): string {
  return heading
    .trim()
    .toLowerCase()
    .replace(/[^\p{L}\p{N} _-]/gu, '')
    .replaceAll(' ', '-');
}
