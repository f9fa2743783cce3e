/**
 * Reads and validates an LMDB data file without using LMDB. LMDB has no checksums and trusts its pages, so a damaged or
 * truncated file can crash the process with a signal. This module checks every reachable page first: it must exist,
 * have the expected number and type, match the tree's counts, and be neither used twice nor listed as free. The
 * contents of records are covered by their own checksums.
 *
 * The format is LMDB's data version 2, little-endian (`mdb.c` in the 1.0 line).
 */

import { readSync } from 'node:fs';

const MAGIC = 0xbeefc0de;
const DATA_VERSION = 2;
/** The size of a page header, which precedes the node pointers. */
const HEAD = 24;
const NODE_HEAD = 8;
/** The number of meaningful bytes in a meta page. */
const META_END = HEAD + 160;
const PageFlag = { Branch: 1, Leaf: 2, Overflow: 4, Meta: 8 } as const;
const NODE_IS_BIG = 1;
const DEPTH_MAX = 64;
const ID_BYTES = 8;

/** The message is a noun phrase that describes the damage, for use in `damaged`. */
export class PageDamage extends Error {
  readonly kind: 'corrupt' | 'truncated' | 'version' | 'empty';

  constructor(kind: PageDamage['kind'], message: string) {
    super(message);
    this.kind = kind;
  }
}

interface Tree {
  readonly root: number;
  readonly depth: number;
  readonly branchPages: number;
  readonly leafPages: number;
  readonly overflowPages: number;
  readonly entries: number;
}

interface Meta {
  readonly pageBytes: number;
  readonly free: Tree;
  readonly main: Tree;
  readonly lastPage: number;
  readonly transaction: number;
}

type Compare = (a: Buffer, b: Buffer) => number;

/** An entry of a page. In a branch page, `size` and `flags` together are the number of the child. */
interface Node {
  readonly page: Buffer;
  readonly key: Buffer;
  readonly valueAt: number;
  readonly size: number;
  readonly flags: number;
}

const childOf = ({ size, flags }: Node): number => size + flags * 2 ** 32;

interface Order {
  readonly compare: Compare;
  bound: Buffer | undefined;
  isKey: boolean;
}

/** Keys from `low` (inclusive) to `high` (exclusive). Undefined is no bound. */
export interface KeyRange {
  readonly low: Buffer | undefined;
  readonly high: Buffer | undefined;
}

/** The child of a branch page. */
interface Child extends KeyRange {
  readonly page: number;
}

const NO_PAGE = 0xffff_ffff_ffff_ffffn;

export class PageFile {
  readonly meta: Meta;
  private readonly file: number;
  private readonly fileBytes: number;
  private counted = { branchPages: 0, leafPages: 0, overflowPages: 0, entries: 0 };
  /** Tracks the previous key or branch separator, to verify key order. */
  private order: Order = { compare: Buffer.compare, bound: undefined, isKey: false };
  /** One bit per page, set if the page is referenced. Only a pass over all records counts them. */
  private used = new Uint8Array(0);

  /** @throws PageDamage */
  constructor(file: number, fileBytes: number) {
    this.file = file;
    this.fileBytes = fileBytes;
    if (fileBytes === 0) throw new PageDamage('empty', 'an empty file');
    this.meta = this.newestMeta();
  }

  /** Yields the keys and values of the main tree in key order. Call it only once. @throws PageDamage */
  *records(): Generator<readonly [key: Buffer, value: Buffer]> {
    this.used = new Uint8Array(Math.ceil(this.fileBytes / this.meta.pageBytes / 8));
    yield* this.tree(this.meta.main, 'main tree', Buffer.compare);
  }

  /** Whether the file is long enough for every page. A valid file can lack free pages at its end. */
  get hasAllPages(): boolean {
    return (this.meta.lastPage + 1) * this.meta.pageBytes <= this.fileBytes;
  }

  /**
   * Visits the records of the leaf for a key, and of further leaves until it has read `bytes`. It also checks the
   * neighbouring pages of every level, which LMDB uses to end a range and to rebalance.
   *
   * @param isBelow Selects the leaf for the keys just below `key`, and continues downwards.
   * @returns the keys that the visited leaves cover
   * @throws PageDamage
   */
  visitAround(key: Buffer, isBelow: boolean, bytes: number, visit: (key: Buffer, value: Buffer) => void): KeyRange {
    const { root, depth } = this.meta.main;
    if (depth < 1 || depth > DEPTH_MAX) throw new PageDamage('corrupt', `a main tree of depth ${depth}`);
    // The pages of one level around the key. Those from `start` to `end` have the same parent as the key's page.
    let row: readonly Child[] = [{ page: root, low: undefined, high: undefined }];
    let [at, start, end] = [0, 0, 1];
    for (let level = depth; level > 1; level--) {
      const childrenAt = (index: number): Child[] => (row[index] ? this.childrenOf(row[index], level) : []);
      const [left, own, right] = [childrenAt(at - 1), childrenAt(at), childrenAt(at + 1)];
      // LMDB reads the lowest key under a branch page that it rebalances with.
      if (right[0] !== undefined) this.checkLowest(right[0], level - 1);
      row = [...left, ...own, ...right];
      [start, end] = [left.length, left.length + own.length];
      at = start + own.findLastIndex(({ low }) => low === undefined || low.compare(key) < (isBelow ? 0 : 1));
    }
    const step = isBelow ? -1 : 1;
    let next = at;
    for (let read = 0; read < bytes && next >= start && next < end; next += step) {
      read += this.meta.pageBytes;
      for (const node of this.nodesIn(row[next] as Child, 1)) {
        if (node.flags !== 0) read += node.size;
        visit(node.key, this.value(node, 'main tree'));
      }
    }
    this.checkMargin(row, at - step, -step);
    this.checkMargin(row, next, step);
    const [first, last] = isBelow ? [next + 1, at] : [at, next - 1];
    return { low: row[first]?.low, high: row[last]?.high };
  }

  /**
   * Checks leaves until their records would fill two pages. One transaction can merge a leaf with several others in turn,
   * but only while it is less than a quarter full, so it reaches no further.
   */
  private checkMargin(leaves: readonly Child[], from: number, step: number): void {
    for (let [at, filled] = [from, 0]; leaves[at] !== undefined && filled < 2 * this.meta.pageBytes; at += step)
      for (const { key, size, flags } of this.nodesIn(leaves[at] as Child, 1))
        filled += NODE_HEAD + key.length + (flags === NODE_IS_BIG ? ID_BYTES : size);
  }

  private checkLowest(child: Child, depth: number): void {
    if (depth === 1) this.nodesIn(child, 1);
    else this.checkLowest(this.childrenOf(child, depth)[0] as Child, depth - 1);
  }

  private childrenOf(parent: Child, depth: number): Child[] {
    return this.nodesIn(parent, depth).map((node, at, nodes) => ({
      page: childOf(node),
      low: at === 0 ? parent.low : node.key,
      high: nodes[at + 1]?.key ?? parent.high,
    }));
  }

  /** Reads a page of the main tree, and checks that its keys ascend within their range. */
  private nodesIn({ page: index, low, high }: Child, depth: number): Node[] {
    const nodes = this.nodes(this.page(index, 'main tree'), depth, 'main tree');
    this.order = { compare: Buffer.compare, bound: low, isKey: false };
    const isOrdered = nodes.slice(depth === 1 ? 0 : 1).every(({ key }) => this.isNext(key, true));
    if (nodes.length === 0 || !isOrdered || (high !== undefined && !this.isNext(high, true)))
      throw new PageDamage('corrupt', `page ${index} of the main tree with a key out of order`);
    return nodes;
  }

  /**
   * Validates the tree of free pages, because LMDB would overwrite a used page listed there. It finds such a page only
   * after `records`.
   *
   * @throws PageDamage
   */
  *checkFree(): Generator<void> {
    const lists: Buffer[] = [];
    for (const [, list] of this.tree(this.meta.free, 'tree of free pages', compareIds)) {
      lists.push(list);
      yield;
    }
    for (const list of lists) {
      this.checkFreeList(list);
      yield;
    }
  }

  /**
   * A free list is a count followed by that many words. A word is a page number, a negated run length followed by the
   * run's first page, or 0 for an unused slot.
   */
  private checkFreeList(list: Buffer): void {
    const count = list.length < 8 ? -1 : Number(list.readBigInt64LE(0));
    if (count < 0 || 8 * (count + 1) > list.length)
      throw new PageDamage('corrupt', `a list of ${count} free pages in ${list.length} bytes`);
    for (let at = 1; at <= count; at++) {
      const word = Number(list.readBigInt64LE(8 * at));
      if (word === 0) continue;
      const length = Math.max(1, -word);
      const first = word > 0 ? word : at < count ? Number(list.readBigInt64LE(8 * ++at)) : 0;
      if (first < 2 || first + length - 1 > this.meta.lastPage)
        throw new PageDamage('corrupt', `${length} free pages from ${first}, of ${this.meta.lastPage + 1}`);
      // Free pages beyond the end of the file were never written.
      const end = Math.min(first + length, this.fileBytes / this.meta.pageBytes);
      for (let page = first; page < end; page++)
        if (this.isUsed(page)) throw new PageDamage('corrupt', `page ${page} that is both free and in use`);
    }
  }

  private isUsed(page: number): boolean {
    return ((this.used[page >>> 3] ?? 0) & (1 << (page & 7))) !== 0;
  }

  private use(first: number, count: number): void {
    for (let page = first; page < first + count; page++) {
      if (this.isUsed(page)) throw new PageDamage('corrupt', `page ${page} in two places`);
      this.used[page >>> 3] = (this.used[page >>> 3] ?? 0) | (1 << (page & 7));
    }
  }

  private newestMeta(): Meta {
    const { pageBytes } = this.metaAt(this.bytes(0, META_END, 'meta page 0'), 0);
    // Read both pages in one call. The file is not locked, so a commit could change them between two reads.
    const pages = this.bytes(0, pageBytes + META_END, 'meta page 1');
    const first = this.metaAt(pages, 0);
    const second = this.metaAt(pages.subarray(pageBytes), 1);
    const [older, newer] = first.transaction < second.transaction ? [first, second] : [second, first];
    // Commits alternate between the two pages, so their transaction ids are consecutive unless the file is new.
    if (newer.transaction !== older.transaction + 1 && newer.transaction !== 0)
      throw new PageDamage(
        'corrupt',
        `transactions ${first.transaction} and ${second.transaction} in its two meta pages, which should be consecutive`,
      );
    return newer;
  }

  private metaAt(page: Buffer, index: number): Meta {
    const meta = page.subarray(HEAD);
    if (meta.readUInt32LE(0) !== MAGIC || page.readUInt16LE(18) !== PageFlag.Meta)
      throw new PageDamage('corrupt', `meta page ${index} without LMDB's magic number`);
    const version = meta.readUInt32LE(4) & 0xffff;
    if (version !== DATA_VERSION)
      throw new PageDamage('version', `LMDB's data version ${version}, not ${DATA_VERSION}`);
    const pageBytes = meta.readUInt32LE(24);
    if (pageBytes < 512 || pageBytes > 65_536 || (pageBytes & (pageBytes - 1)) !== 0)
      throw new PageDamage('corrupt', `pages of ${pageBytes} bytes in meta page ${index}`);
    const transaction = number(meta, 128);
    if (transaction > 0 && transaction % 2 !== index)
      throw new PageDamage('corrupt', `transaction ${transaction} in meta page ${index}`);
    const lastPage = number(meta, 120);
    // Otherwise LMDB would write its next page outside the memory map.
    if ((lastPage + 1) * pageBytes > number(meta, 16))
      throw new PageDamage('corrupt', `a last page ${lastPage} beyond the map in meta page ${index}`);
    return { pageBytes, free: treeAt(meta, 24), main: treeAt(meta, 72), lastPage, transaction };
  }

  private *tree(tree: Tree, what: string, compare: Compare): Generator<readonly [key: Buffer, value: Buffer]> {
    this.counted = { branchPages: 0, leafPages: 0, overflowPages: 0, entries: 0 };
    this.order = { compare, bound: undefined, isKey: false };
    if (tree.root !== -1) {
      const root = this.page(tree.root, what);
      if (what === 'main tree' && number(root, 8) !== this.meta.transaction)
        throw new PageDamage('corrupt', `a root of transaction ${number(root, 8)} for ${this.meta.transaction}`);
      yield* this.subtree(root, tree.depth, what);
    }
    for (const name of ['entries', 'leafPages', 'branchPages', 'overflowPages'] as const)
      if (this.counted[name] !== tree[name])
        throw new PageDamage(
          'corrupt',
          `${this.counted[name]} ${name} in the ${what}, where ${tree[name]} were counted`,
        );
  }

  private *subtree(page: Buffer, depth: number, what: string): Generator<readonly [key: Buffer, value: Buffer]> {
    const isLeaf = depth === 1;
    const nodes = this.nodes(page, depth, what);
    this.counted[isLeaf ? 'leafPages' : 'branchPages']++;
    for (const node of nodes) {
      // The first key of a branch page is unused.
      if ((isLeaf || node !== nodes[0]) && !this.isNext(node.key, isLeaf))
        throw new PageDamage('corrupt', `page ${number(page, 0)} of the ${what} with a key out of order`);
      if (isLeaf) {
        this.counted.entries++;
        yield [node.key, this.value(node, what)];
      } else yield* this.subtree(this.page(childOf(node), what), depth - 1, what);
    }
  }

  private nodes(page: Buffer, depth: number, what: string): Node[] {
    const index = number(page, 0);
    if (page.readUInt16LE(18) !== (depth === 1 ? PageFlag.Leaf : PageFlag.Branch) || depth < 1 || depth > DEPTH_MAX)
      throw new PageDamage('corrupt', `the wrong page type at page ${index} of the ${what}`);
    const lower = page.readUInt16LE(20);
    if (lower % 2 !== 0 || HEAD + lower > page.length || page.readUInt16LE(22) < lower)
      throw new PageDamage('corrupt', `page ${index} of the ${what} with impossible bounds`);
    const nodes: Node[] = [];
    for (let at = 0; at < lower / 2; at++) {
      const node = HEAD + page.readUInt16LE(HEAD + 2 * at);
      if (node < HEAD + lower || node + NODE_HEAD > page.length) throw this.badNode(index, what);
      const [size, flags] = [page.readUInt32LE(node), page.readUInt16LE(node + 4)];
      const valueAt = node + NODE_HEAD + page.readUInt16LE(node + 6);
      const inline = depth > 1 ? 0 : flags === NODE_IS_BIG ? 8 : flags === 0 ? size : Infinity;
      if (valueAt + inline > page.length) throw this.badNode(index, what);
      nodes.push({ page, key: page.subarray(node + NODE_HEAD, valueAt), valueAt, size, flags });
    }
    return nodes;
  }

  /** Checks key order. A branch separator must exceed all earlier keys and be at most the next key. */
  private isNext(key: Buffer, isKey: boolean): boolean {
    const { order } = this;
    if (order.compare === compareIds && key.length !== ID_BYTES) return false;
    const difference = order.bound === undefined ? -1 : order.compare(order.bound, key);
    const isRight = difference < 0 || (difference === 0 && !order.isKey);
    order.bound = key;
    order.isKey = isKey;
    return isRight;
  }

  private value({ page, valueAt: at, size, flags }: Node, what: string): Buffer {
    if (flags !== NODE_IS_BIG) return page.subarray(at, at + size);
    const first = number(page, at);
    const head = this.bytes(first * this.meta.pageBytes, HEAD, `page ${first} of the ${what}`);
    const pages = head.readUInt32LE(20);
    if (
      number(head, 0) !== first ||
      head.readUInt16LE(18) !== PageFlag.Overflow ||
      first + pages - 1 > this.meta.lastPage
    )
      throw new PageDamage('corrupt', `the wrong page type at page ${first}, which continues a record`);
    if (HEAD + size > pages * this.meta.pageBytes) throw this.badNode(number(page, 0), what);
    if ((first + pages) * this.meta.pageBytes > this.fileBytes)
      throw this.cut(`page ${first + pages - 1} of the ${what}`);
    this.use(first, pages);
    this.counted.overflowPages += pages;
    return this.bytes(first * this.meta.pageBytes + HEAD, size, `page ${first} of the ${what}`);
  }

  private page(index: number, what: string): Buffer {
    if (index > this.meta.lastPage || index < 2)
      throw new PageDamage('corrupt', `a reference to page ${index} in the ${what}, of ${this.meta.lastPage + 1}`);
    const page = this.bytes(index * this.meta.pageBytes, this.meta.pageBytes, `page ${index} of the ${what}`);
    if (number(page, 0) !== index || number(page, 8) > this.meta.transaction)
      throw new PageDamage('corrupt', `page ${index} of the ${what} whose header has page number ${number(page, 0)}`);
    this.use(index, 1);
    return page;
  }

  private bytes(at: number, length: number, what: string): Buffer {
    const bytes = Buffer.allocUnsafeSlow(length);
    if (at + length > this.fileBytes || readSync(this.file, bytes, 0, length, at) !== length) throw this.cut(what);
    return bytes;
  }

  private cut(what: string): PageDamage {
    return new PageDamage('truncated', `a file of ${this.fileBytes} bytes, which ends before ${what}`);
  }

  private badNode(page: number, what: string): PageDamage {
    return new PageDamage('corrupt', `page ${page} of the ${what} with a node that does not fit`);
  }
}

/** Compares keys of the tree of free pages, which are the ids of the transactions that freed them. */
function compareIds(a: Buffer, b: Buffer): number {
  return number(a, 0) - number(b, 0);
}

function treeAt(meta: Buffer, at: number): Tree {
  return {
    depth: meta.readUInt16LE(at + 6),
    branchPages: number(meta, at + 8),
    leafPages: number(meta, at + 16),
    overflowPages: number(meta, at + 24),
    entries: number(meta, at + 32),
    root: meta.readBigUInt64LE(at + 40) === NO_PAGE ? -1 : number(meta, at + 40),
  };
}

/** Reads a 64-bit integer. Values above 2^53 lose precision, but are still large enough to fail validation. */
function number(bytes: Buffer, at: number): number {
  return bytes.readUInt32LE(at) + bytes.readUInt32LE(at + 4) * 2 ** 32;
}
