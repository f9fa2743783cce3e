/** A module with the program's files that it imports, and what their code does while it loads. */
import { type Binding, type Change, chainOf, type LinkedModule, type Path, specifierOf } from './bindings.ts';
import { type Expression, Resolver, type Surroundings, startsWith } from './resolver.ts';
import { readSource, resolveOwn, type SourceFile } from './source-files.ts';
import { branchOf, enclosing, isFunction, ownerOf, type Syntax, usesThis } from './syntax.ts';

/** The methods with which built-in objects change. */
const MUTATORS =
  /^(set\w*|add|delete|clear|getOrInsert\w*|push|pop|shift|unshift|splice|sort|reverse|fill|copyWithin)$/;
/** The functions that change their first argument. */
const ASSIGNERS = /^(Object\.(assign|defineProperty|defineProperties|setPrototypeOf)|Reflect\.(set|defineProperty))$/;

/** A change of a variable's property, which its values do not list. */
interface Effect {
  readonly node: Syntax;
  readonly path: Path;
  /** It is found on demand, because handlers use few of the program's variables. */
  code?: readonly Syntax[];
}

const moduleOf = (node: Syntax): Syntax => enclosing(node, ({ parent }) => parent === undefined) ?? node;

export class Program implements Surroundings {
  readonly resolver: Resolver = new Resolver(this);
  /** The files that have been read, by path. */
  readonly files: Map<string, SourceFile> = new Map();
  readonly #paths = new Map<Syntax, string>();
  readonly #imported = new Map<Syntax, SourceFile | undefined>();
  readonly #globals = new Map<string, Binding>();
  readonly #calls = new Map<Syntax, Syntax[]>();
  readonly #changes = new Map<Binding, Effect[]>();
  /** The calls of Troupe's functions, by name. */
  readonly #troupeCalls = new Map<string, Syntax[]>();
  readonly #root: Syntax;

  constructor(root: SourceFile, { tree }: LinkedModule) {
    this.#root = tree;
    this.#add(root);
    for (const { module } of this.files.values())
      for (const node of module?.imports ?? []) {
        const specifier = this.resolver.constantOf({ node: specifierOf(node) as Syntax });
        // Data and lazy imports are read only if a handler uses them.
        if (specifier?.endsWith('.json') === false && !isFunction(ownerOf(node))) this.importedBy(node, specifier);
      }
    const modules = [...this.files.values()].flatMap(({ module }) => module ?? []);
    const methods = Map.groupBy(
      modules.flatMap((module) => module.methods),
      ({ name }) => name,
    );
    const calls = modules.flatMap((module) => module.calls);
    const callees = calls.map((call) => [call, this.#calleesOf(call, methods)] as const);
    for (const [call, functions] of callees) for (const each of functions) this.#calls.getOrInsert(each, []).push(call);
    const changes = [
      ...modules.flatMap((module) => module.changes),
      ...calls.flatMap((call) => changeBy(call, methods) ?? []),
    ];
    for (const change of changes) this.#addEffects(change);
  }

  importedBy(node: Syntax, specifier: string): SourceFile | undefined {
    return this.#imported.getOrInsertComputed(node, () => {
      const importer = this.#paths.get(moduleOf(node)) as string;
      const path = resolveOwn(specifier, importer, node.source ? 'import' : 'require');
      return path === undefined ? undefined : (this.files.get(path) ?? this.#add(readSource(path)));
    });
  }

  callsOf(callee: Syntax): readonly Syntax[] {
    return this.#calls.get(callee) ?? [];
  }

  changesOf(binding: Binding, wanted: Path): readonly Syntax[] {
    return (this.#changes.get(binding) ?? [])
      .filter(({ path }) => startsWith(path, wanted) || startsWith(wanted, path))
      .flatMap((effect) => (effect.code ??= this.#codeThatRuns(effect.node, ownerOf(binding.node), new Set())));
  }

  global(name: string): Binding {
    return this.#globals.getOrInsert(name, { node: this.#root, values: [] });
  }

  troupeCalls(name: string): readonly Syntax[] {
    return this.#troupeCalls.get(name) ?? [];
  }

  /** Returns the calls of a function of Troupe that the first module makes, itself or through one of its helpers. */
  callsFromRoot(name: string): Expression[] {
    return this.troupeCalls(name).flatMap((node): Expression[] => {
      const callee = ownerOf(node);
      const sites = this.callsOf(callee).filter((call) => moduleOf(call) === this.#root);
      if (sites.length === 0) return moduleOf(node) === this.#root ? [{ node }] : [];
      return sites.map((call) => ({ node, frame: { callee, call, caller: undefined, outer: undefined, depth: 1 } }));
    });
  }

  #add(file: SourceFile | undefined): SourceFile | undefined {
    if (file) this.files.set(file.path, file);
    if (file?.module) this.#paths.set(file.module.tree, file.path);
    return file;
  }

  /** Returns the program's functions that a call may run. A method of a class is known only by its name. */
  #calleesOf(call: Syntax, methods: ReadonlyMap<unknown, readonly Syntax[]>): Syntax[] {
    const name = this.resolver.troupeFunctionOf({ node: call });
    if (name !== undefined) this.#troupeCalls.getOrInsert(name, []).push(call);
    const named = call.callee.type === 'MemberExpression' ? (methods.get(call.callee.name) ?? []) : [];
    return [
      ...this.resolver
        .calleesOf({ node: call })
        .flatMap(({ node }) => node?.body?.statements?.find(isConstructor)?.value ?? node ?? []),
      ...named.flatMap(({ type, value }) => (type === 'Property' ? [] : value)),
      ...(name === undefined ? call.arguments : []),
    ].filter(isFunction);
  }

  /** A change counts for each variable that refers to the object. */
  #addEffects({ node, target }: Change): void {
    let object = target;
    // Any property may be the one that a computed key names.
    for (let [root] = chainOf(object); root.type === 'MemberExpression' && !root.binding; [root] = chainOf(object))
      object = root.object;
    const isAssignment = object === target && !/^(Call|New)Expression$/.test(node.type);
    const { variables } = this.resolver.find({ node: object }, [], { isAssignment });
    const isReassigned = target.binding !== undefined && !/^(Call|New)Expression$/.test(node.type);
    for (const [binding, path] of variables.slice(0, isReassigned ? 1 : undefined))
      if (!binding.values.some((value) => value.node === node.right))
        this.#changes.getOrInsert(binding, []).push({ node, path });
  }

  /** Returns the code that leads to a node, or nothing if neither `owner` nor the top level of a module runs it. */
  #codeThatRuns(node: Syntax, owner: Syntax, seen: Set<Syntax>): Syntax[] {
    const within = ownerOf(node);
    if (within === owner || !isFunction(within)) return [branchOf(node) ?? node];
    if (seen.size === seen.add(within).size) return [];
    const callers = this.callsOf(within).flatMap((call) => this.#codeThatRuns(call, owner, seen));
    return callers.length > 0 ? [within, ...callers] : [];
  }
}

const isConstructor = ({ kind }: Syntax): boolean => kind === 'constructor';

function changeBy(call: Syntax, methods: ReadonlyMap<unknown, readonly Syntax[]>): Change | undefined {
  const { callee, arguments: given } = call;
  const [root, path] = chainOf(callee);
  const name = [root.name, ...path].join('.');
  const target = name === '__exportStar' ? given[1] : ASSIGNERS.test(name) ? given[0] : undefined;
  if (target) return given[1]?.name === '__esModule' ? undefined : { node: call, target };
  if (callee.type !== 'MemberExpression' || callee.name === undefined) return undefined;
  const mutates = MUTATORS.test(callee.name) || methods.get(callee.name)?.some(usesThis);
  return mutates ? { node: call, target: callee.object } : undefined;
}
