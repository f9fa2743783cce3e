/** A string in which `*` matches any text and all other characters match themselves, or a regular expression. */
export type Pattern = string | RegExp;

export function matcherOf(pattern: Pattern): (key: string) => boolean {
  // Unlike `test`, `search` ignores `lastIndex`.
  if (typeof pattern !== 'string') return (key) => key.search(pattern) !== -1;
  const [first = '', ...middle] = pattern.split('*');
  const last = middle.pop();
  if (last === undefined) return (key) => key === first;
  return (key) => {
    if (!key.startsWith(first)) return false;
    let position = first.length;
    for (const part of middle) {
      const found = key.indexOf(part, position);
      if (found === -1) return false;
      position = found + part.length;
    }
    return key.length - position >= last.length && key.endsWith(last);
  };
}
