/** Turns TypeScript into JavaScript as the thread would: with its registered loader, such as tsx, or by stripping types. */
import { readFileSync } from 'node:fs';
import { createRequire, Module, registerHooks, stripTypeScriptTypes } from 'node:module';
import { extname } from 'node:path';
import { fileURLToPath } from 'node:url';

const MARK = 'troupe-source';

export const needsTranspiling = (url: string): boolean => /\.([cm]?ts|[jt]sx)$/.test(fileURLToPath(url));

/** Returns the code that `import` would evaluate. Node.js has no API for that, so a hook takes it from an import. */
export async function transpileForImport(url: string): Promise<string> {
  let code: string | undefined;
  const hooks = registerHooks({
    load(loaded, context, next) {
      const result = next(loaded, context);
      if (!new URL(loaded).searchParams.has(MARK)) return result;
      const { format, source } = result;
      if (format === 'module') code = typeof source === 'string' ? source : new TextDecoder().decode(source);
      else if (format?.endsWith('typescript')) code = strip(fileURLToPath(url));
      return { format: 'module', source: '' };
    },
  });
  try {
    const marked = new URL(url);
    marked.searchParams.set(MARK, '');
    await import(marked.href);
  } finally {
    hooks.deregister();
  }
  return code ?? transpileForRequire(url);
}

/** Returns the code that `require` would evaluate. */
export function transpileForRequire(url: string): string {
  const filename = fileURLToPath(url);
  let code: string | undefined;
  const module = Object.assign(new Module(filename), { _compile: (text: string) => void (code = text) });
  createRequire(url).extensions[extname(filename)]?.(module, filename);
  return code ?? (needsTranspiling(url) ? strip(filename) : readFileSync(filename, 'utf8'));
}

function strip(filename: string): string {
  return stripTypeScriptTypes(readFileSync(filename, 'utf8'), { mode: process.features.typescript || 'strip' });
}
