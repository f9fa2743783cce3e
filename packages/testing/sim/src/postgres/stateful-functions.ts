/** Finds the stored functions that run SET, LOCK or NOTIFY. No command tag and no transaction id reveals that state. */
import type { Engine } from './engine.ts';

const COMMENTS = /--.*|\/\*[\s\S]*?\*\//g;
const STATEFUL = /(^|[;'$]|\b(begin|then|else|loop)\b)\s*(set|reset|lock|notify|listen)\s/i;
/** Built-in objects have ids below 16384. */
const STORED = `SELECT json_build_array(lower(proname), prosrc) FROM pg_proc
  WHERE oid >= 16384 AND pronamespace <> 'pg_catalog'::regnamespace`;

export class StatefulFunctions {
  /** The source of each function that has such a statement or calls another that has. */
  readonly sources: string[] = [];
  private readonly names = new Set<string>();

  constructor(engine: Engine) {
    const others = new Set(engine.query(STORED).map((row): [name: string, source: string] => JSON.parse(row)));
    for (let size = -1; size !== others.size;) {
      size = others.size;
      for (const entry of others) {
        const [name, source] = entry;
        if (!STATEFUL.test(source.replace(COMMENTS, ' ')) && !this.areCalledBy(source)) continue;
        others.delete(entry);
        this.names.add(name);
        this.sources.push(source);
      }
    }
  }

  areCalledBy(sql: string): boolean {
    if (this.names.size === 0) return false;
    return sql.matchAll(/\b(\w+)"?\s*\(/g).some(([, name = '']) => this.names.has(name.toLowerCase()));
  }
}
