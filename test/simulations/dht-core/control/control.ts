/** The control machine under valid and damaged commands, across snapshots, and the rings and files that it leads to. */

import {
  type ControlCommand,
  type ControlQuery,
  type ControlState,
  checkOperation,
  controlMachine,
  createRing,
  type Operation,
  type Ring,
} from '@troupe/dht';
import { PAGE_BYTES } from '../../../../packages/protocols/dht/src/core/control/control-snapshot.ts';
import { damaged, LONG_TEXTS } from '../reference/damage.ts';
import {
  failed,
  INVALID,
  rejectionOf,
  UNAVAILABLE,
  validRing,
  validSnapshot,
  WRONG_RING,
} from '../reference/grammar.ts';
import { drawOptions } from '../reference/quorums.ts';
import { chunksOf } from '../reference/versions.ts';
import { attempt, expect, type Model, modelSimulation, type Run, sum } from '../run.ts';
import { activeOf, ControlReference, DUPLICATE } from './control-reference.ts';
import { checkCreation, checkPlacement, checkValidation, drawMember, IDS, RINGS } from './rings.ts';
import { checkDamage, checkLog, drawValue, STORED_DATA } from './stored-data.ts';

const RESULTS = 'every result and the state are those that the model predicts';

class Control implements Model {
  readonly #run: Run;
  readonly #first: Ring;
  readonly #machine: ReturnType<typeof controlMachine>;
  readonly #reference: ControlReference;
  readonly #keys: number;
  #state: ControlState;

  constructor(run: Run) {
    const conflicts = run.pick('conflicts', ['last-writer', 'siblings']);
    const layout = { store: 'model', n: 1 + run.choose('replicas', 3), conflicts, partitions: 5, leaves: 1, points: 3 };
    this.#run = run;
    this.#first = createRing(
      { ...layout, strongPrefixes: ['s', 't'] },
      IDS.slice(run.choose('spare nodes', IDS.length)),
    );
    this.#reference = new ControlReference(run.oneIn(4, 'has a ring') ? this.#first : null);
    this.#machine = controlMachine(this.#reference.ring);
    this.#state = this.#machine.create();
    this.#keys = run.pick('keys', [2, 4, 40]);
  }

  step(): void {
    const run = this.#run;
    const ring = this.#reference.ring ?? this.#first;
    run.several(6, () => this.#apply(this.#command()));
    this.#query();
    if (run.oneIn(4, 'restart')) this.#restart();
    if (run.oneIn(3, 'placement')) checkPlacement(ring);
    if (!run.oneIn(8, 'inspection')) return;
    run.pick('inspection', [
      () => checkCreation(run, ring),
      () => checkValidation(run, ring),
      () => checkLog(run, ring),
      () => checkDamage(run, this.#machine.snapshot(this.#state), validSnapshot, controlMachine().restore),
      () => run.several(6, () => this.#validate(this.#operation())),
    ])();
  }

  #apply(command: ControlCommand): void {
    const [machine, state, reference] = [this.#machine, this.#state, this.#reference];
    const [bytes, grows] = [sum(this.#rowSizes, Number), machine.growsState?.(state, command)];
    const result = machine.apply(state, command, undefined as never);
    expect(RESULTS, 'The result', [command, result], [command, reference.apply(command)]);
    if (result.kind !== 'failed' && result.kind !== 'mismatch')
      expect(RESULTS, 'Whether the state grows', grows, sum(this.#rowSizes, Number) > bytes);
    this.#run.reach(result.kind === 'failed' ? result.code : result.kind);
    if (reference.ring?.transitions === 2) this.#run.reach('transitions end');
    const { ring, ready, revision, keys, firstStarts } = reference;
    expect(
      RESULTS,
      'The state',
      [...(machine.digestItems?.(state) ?? [])],
      [[ring, [...ready].sort(), revision], ...keys],
    );
    expect(RESULTS, 'The first starts', [...(state.firstStarts ?? [])], [...(firstStarts ?? [])]);
    expect(RESULTS, 'The memory', machine.stateSize?.(state), sum(this.#rowSizes, Number));
  }

  get #rowSizes(): number[] {
    return [...this.#reference.keys].map(([key, [value]]) => 128 + key.length + value.length);
  }

  #query(): void {
    const { ring } = this.#reference;
    const query = this.#run.pick('query', [{ kind: 'ring' }, this.#operation(), this.#operation(), null]);
    let expected: object = failed(ring === null ? UNAVAILABLE : INVALID);
    if (query?.kind === 'get') expected = this.#reference.apply(query);
    else if (query?.kind === 'ring' && ring !== null) expected = { kind: 'ring', ring };
    expect(RESULTS, 'The answer', this.#machine.query(this.#state, query as ControlQuery), expected);
  }

  /** Continues from a snapshot, which is written and read one page at a time. */
  #restart(): void {
    const machine = this.#machine;
    const data = machine.snapshot(this.#state);
    const pages = chunksOf([...this.#rowSizes, 0], PAGE_BYTES.value, Number).length;
    for (const turns of [machine.snapshotInTurns?.(this.#state), machine.restoreInTurns?.(data)])
      expect(STORED_DATA, 'The number of pages', [...(turns ?? [])].length + 1, pages);
    const foreign = attempt(() => controlMachine(createRing({ store: 'other' }, IDS)).restore(data).ring);
    expect(STORED_DATA, 'The snapshot of another store', foreign, this.#reference.ring && WRONG_RING);
    this.#state = machine.restore(data);
  }

  #validate(operation: Operation): void {
    const { layout } = this.#first;
    for (const variant of damaged(this.#run, operation, LONG_TEXTS))
      expect(
        RESULTS,
        'The rejection',
        [checkOperation(layout, variant)?.code, variant],
        [rejectionOf(layout, variant), variant],
      );
  }

  #command(): ControlCommand {
    const run = this.#run;
    if (run.oneIn(7, 'start')) return this.#start();
    const command = run.oneIn(2, 'ring command') ? this.#ringCommand() : this.#operation();
    return run.oneIn(6, 'damaged') ? run.pick('damage', damaged(run, command)) : command;
  }

  #start(): ControlCommand {
    const run = this.#run;
    const first = this.#first;
    const kind = run.oneIn(12, 'recovery') ? 'recover' : 'create';
    const current = this.#reference.ring;
    if (run.oneIn(8, 'damaged'))
      return {
        kind,
        ring: run.pick(
          'damage',
          damaged(run, first).filter((each) => !validRing(each)),
        ),
      };
    if (kind === 'recover')
      return { kind, ring: { ...first, epoch: (current?.epoch ?? 1) + run.choose('epoch', 3) - 1 } };
    const ring =
      current !== null && run.oneIn(6, 'other layout') ? { ...first, layout: { ...first.layout, leaves: 2 } } : first;
    if (run.oneIn(15, 'earlier release')) return { kind, ring };
    return { kind, ring, start: { member: run.pick('member', IDS), id: run.pick('start', ['first', 'second']) } };
  }

  #ringCommand(): ControlCommand {
    const run = this.#run;
    const ring = this.#reference.ring ?? this.#first;
    const active = activeOf(ring);
    const id = run.pick('member', IDS);
    const awaited = active.keys().find((each) => !this.#reference.ready.has(each)) ?? id;
    if (!run.oneIn(3, 'change'))
      return { kind: 'ready', id: run.pick('member', [awaited, awaited, id]), epoch: ring.epoch };
    if (run.oneIn(3, 'join')) return { kind: 'join', store: 'model', member: drawMember(run) };
    const since = run.oneIn(4, 'repeated') ? 1 : (active.get(id)?.since ?? 1);
    return run.pick('change', [
      { kind: 'leave', id },
      { kind: 'leave', id },
      { kind: 'remove', id },
      { kind: 'rejoin', id, since, incarnation: run.nextId() },
    ]);
  }

  #operation(): Operation {
    const run = this.#run;
    const key = run.oneIn(6, 'other key')
      ? run.pick('key', ['weak', 'weak', 't\ud800'])
      : `s${run.choose('key', this.#keys)}`;
    const options = run.oneIn(4, 'options') ? drawOptions(run, this.#first.layout.n) : {};
    const common = { key, level: run.pick('level', [undefined, undefined, 'strong']), ...options };
    const [stored = null, version = 0] = this.#reference.keys.get(key) ?? [];
    const context = run.pick('context', [undefined, null, [['a', 1]]]);
    const kind = run.pick('operation', ['get', 'put', 'put', 'delete', 'compare-and-set', 'compare-and-set']);
    if (kind === 'get' || kind === 'delete') return { kind, ...common, context };
    if (kind === 'put')
      return { kind, ...common, context, value: drawValue(run), ttl: run.oneIn(6, 'expires') ? 1 : undefined };
    const expected = run.pick('expected', [
      stored?.slice() ?? null,
      version,
      version + 1,
      drawValue(run),
      drawValue(run),
      null,
    ]);
    return { kind, ...common, expected, value: run.oneIn(5, 'delete') ? null : drawValue(run) };
  }
}

export default modelSimulation({
  name: 'dht:control',
  steps: 60,
  create: (run) => new Control(run),
  properties: [RESULTS, RINGS, STORED_DATA],
  conditions: ['transitions end', 'mismatch', DUPLICATE, WRONG_RING],
});
