import { describe, expect, it } from 'vitest';
import { RandomChooser } from '../choices/random-chooser.ts';
import { FileNode, FileTree } from './file-tree.ts';

function write(tree: FileTree, path: string, text: string, isSynced = true): void {
  const file = tree.truncate(path);
  file.bytes = Buffer.from(text);
  if (isSynced) file.synced = file.bytes;
}

function shown(tree: FileTree, path = ''): string[] {
  return tree.list(path).flatMap((name) => {
    const node = tree.find(`${path}/${name}`);
    if (node instanceof FileNode) return [`${path}/${name}=${Buffer.from(node.bytes)}`];
    return [`${path}/${name}`, ...shown(tree, `${path}/${name}`)];
  });
}

/** Returns every state in which a power loss leaves a tree that starts with the durable file `/a`. */
function outcomes(change: (tree: FileTree) => void): string[] {
  const found = new Set<string>();
  for (let seed = 0; seed < 100; seed++) {
    const tree = new FileTree();
    write(tree, '/a', 'old');
    tree.syncDirectory('/');
    change(tree);
    const visible = shown(tree);
    const chooser = new RandomChooser(seed);
    tree.losePower((label, n) => (seed === 0 ? 0 : chooser.choose(label, n)));
    const state = shown(tree);
    if (seed === 0) expect(state).toEqual(visible);
    // What survives is durable.
    tree.losePower((_, n) => n - 1);
    expect(shown(tree)).toEqual(state);
    found.add(state.join(' '));
  }
  return [...found].sort();
}

describe('a power loss', () => {
  it('loses or tears the unsynced contents of a file', () => {
    expect(outcomes((tree) => write(tree, '/a', 'new', false))).toEqual(['/a=', '/a=n', '/a=ne', '/a=new', '/a=old']);
  });

  it('undoes unsynced creations and removals independently', () => {
    const found = outcomes((tree) => {
      write(tree, '/b', 'new');
      tree.remove('/a');
    });
    expect(found).toEqual(['', '/a=old', '/a=old /b=new', '/b=new']);
  });

  it('keeps a rename atomic, and after the creation of its source', () => {
    const found = outcomes((tree) => {
      write(tree, '/b', 'new');
      tree.rename('/b', '/a');
    });
    expect(found).toEqual(['/a=new', '/a=old', '/a=old /b=new']);
  });

  it('keeps the changes of a synced directory, but not those of another', () => {
    const found = outcomes((tree) => {
      tree.remove('/a');
      tree.makeDirectory('/d');
      write(tree, '/b', 'new');
      tree.rename('/b', '/d/b');
      tree.syncDirectory('/d');
    });
    expect(found).toEqual(['/a=old /d /d/b=new', '/d /d/b=new']);
  });

  it('can bring back a part of a removed directory', () => {
    const found = outcomes((tree) => {
      tree.makeDirectory('/d');
      tree.rename('/a', '/d/a');
      tree.syncDirectory('/d');
      tree.remove('/d');
    });
    expect(found).toEqual(['', '/d', '/d /d/a=old']);
  });
});
