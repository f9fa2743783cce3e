import { describe, expect, it } from 'vitest';
import { constantBindings } from './constant-bindings.ts';

const evaluate = (code: string) => import(`data:text/javascript,${encodeURIComponent(code)}`);

describe('constant bindings', () => {
  it('export the same things by the same names, from the same lines', async () => {
    const code = `const text = "ü 𝄞";\nvar Part = class {};\nfunction make() { return new Part(); }\nexport { Part, make as m, make, text as "a b" };\n`;
    const made = constantBindings('a.js', code);
    expect(made.split('\n').slice(0, 3)).toEqual(code.replace('var', 'const').split('\n').slice(0, 3));
    expect(made.split('\n')).toHaveLength(code.split('\n').length);
    const module = await evaluate(made);
    expect(Object.keys(module).sort()).toEqual(['Part', 'a b', 'm', 'make']);
    expect(module.m()).toBeInstanceOf(module.Part);
    expect([module.Part.name, module['a b']]).toEqual(['Part', 'ü 𝄞']);
  });

  it('let no name of the code cross its border', () => {
    expect(constantBindings('a.js', 'import { t as Stat, A } from "./b.js";\nexport { Stat };')).toBe(
      'import { t as Stat$in, A as A$in } from "./b.js"; const Stat = Stat$in, A = A$in;\nconst Stat$out = Stat; export { Stat$out as Stat };',
    );
  });

  it('leave alone what others export, and other variables', () => {
    const code = `import { a } from "node:fs";\nimport * as b from "./b.js";\nimport "./c.js";\nvar d = 1;\nlet e;\nexport { f } from "./f.js";`;
    expect(constantBindings('a.js', code)).toBe(code);
  });

  it('refuse to export a variable', () => {
    expect(() => constantBindings('a.js', 'let count = 0;\nexport { count };')).toThrow('got the variable count');
  });
});
