/** Saves the state of an Emscripten program. Restoring it takes milliseconds, and starting PGlite takes seconds. */

interface Inode {
  contents?: Uint8Array | Record<string, Inode> | null;
}

interface OpenFile {
  readonly node: Inode;
  /** The position and the flags. */
  readonly shared: object;
}

/** The parts of Emscripten's runtime that the simulator uses. */
export interface Runtime {
  readonly HEAPU8: Uint8Array;
  readonly FS: {
    readonly root: Inode;
    readonly nameTable: unknown[];
    readonly streams: (OpenFile | null)[];
    open(path: unknown, ...rest: unknown[]): OpenFile;
    write(file: OpenFile, ...rest: unknown[]): number;
    writeFile(path: string, data: Uint8Array): void;
  };
}

/** @returns A function that restores the memory, the files and the descriptors, any number of times. */
export function checkpoint(runtime: Runtime): () => void {
  const { FS } = runtime;
  // Files are copied when they are first written.
  const frozen = new Set<ArrayBufferLike>();
  const { write } = FS;
  FS.write = (file, ...rest) => {
    const { contents } = file.node;
    if (ArrayBuffer.isView(contents) && frozen.has(contents.buffer)) file.node.contents = new Uint8Array(contents);
    return write(file, ...rest);
  };

  const objects: object[] = [
    FS,
    FS.nameTable,
    FS.streams,
    ...FS.streams.flatMap((file) => (file ? [file, file.shared] : [])),
  ];
  const visit = (node: Inode): void => {
    objects.push(node);
    if (ArrayBuffer.isView(node.contents)) frozen.add(node.contents.buffer);
    else if (node.contents) {
      objects.push(node.contents);
      Object.values(node.contents).forEach(visit);
    }
  };
  visit(FS.root);
  const saved = objects.map((object) => [object, { ...object }] as const);
  const memory = runtime.HEAPU8.slice();

  return () => {
    runtime.HEAPU8.fill(0, memory.length).set(memory);
    for (const [object, fields] of saved) {
      for (const key of Object.keys(object)) if (!Object.hasOwn(fields, key)) Reflect.deleteProperty(object, key);
      Object.assign(object, fields);
    }
  };
}
