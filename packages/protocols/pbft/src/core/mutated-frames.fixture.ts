/** Feeds a replica damaged copies of real frames. */
import { fingerprint } from '@troupe/protocol';
import { Random } from '@troupe/protocol/testing';
import { Cluster, GROUP, nameOf, requestFrame, sealed } from './cluster.fixture.ts';
import { decode, equalBytes, type Frame } from './frames.ts';
import type { Authentication } from './options.ts';

const TARGET = 1;

/** Collects frames for the target from a run with batches, checkpoints, an equivocation, a view change and a state transfer. */
function corpus(authentication: Authentication): Uint8Array[] {
  const cluster = new Cluster({ authentication, chunkBytes: 64 });
  const request = (timestamp: number) =>
    requestFrame({ timestamp }, authentication === 'mac' ? [0, 1, 2, 3] : undefined);
  cluster.node(TARGET).isUp = false;
  for (let timestamp = 0; timestamp < 6; timestamp++) cluster.submit(request(timestamp), [0]);
  cluster.restart(TARGET);
  cluster.delivers = ({ message }) => message.kind !== 'pre-prepare';
  cluster.tick(4);
  cluster.submit(request(6), [2]);
  cluster.tick(3);
  cluster.delivers = ({ message }) => message.kind !== 'new-view';
  for (const to of [2, 3]) cluster.inject(0, to, cluster.prePrepare(8, [request(7)], to).frame);
  cluster.delivers = ({ from, message }) => from !== TARGET || message.kind !== 'new-view';
  cluster.tick(20);
  cluster.inject(TARGET, 2, { kind: 'fetch-state', sequence: 4, chunk: 0 });
  const byKind = Map.groupBy(
    cluster.sent.filter(({ to }) => to === TARGET),
    ({ message }) => message.kind,
  );
  const report = sealed(2, TARGET, { kind: 'executed', first: 1, digests: ['x'] });
  return [request(0), report, ...[...byKind.values()].flatMap((sent) => sent.slice(0, 3).map(({ frame }) => frame))];
}

function mutate(frame: Uint8Array, other: Uint8Array, random: Random): Uint8Array {
  const at = random.below(frame.length);
  const splice = (removed: number, inserted: ArrayLike<number>): Uint8Array => {
    const rest = frame.subarray(at + removed);
    const bytes = new Uint8Array(at + inserted.length + rest.length);
    bytes.set(frame.subarray(0, at));
    bytes.set(inserted, at);
    bytes.set(rest, at + inserted.length);
    return bytes;
  };
  const edits = [
    () => splice(1, [(frame[at] as number) ^ (1 << random.below(8))]),
    () => splice(1, [random.below(256)]),
    () => splice(0, [random.below(256)]),
    () => splice(1 + random.below(8), []),
    () => splice(frame.length, []),
    () => splice(5, [0xc4 + random.below(28), 0xff, 0xff, 0xff, 0xff]),
    () => splice(frame.length, other.subarray(at)),
  ];
  return edits[random.below(edits.length)]?.() as Uint8Array;
}

/**
 * Some mutations leave the message intact: they damage only another replica's MAC, or give the envelope a longer
 * MessagePack encoding of the same values. A replica is right to accept those.
 */
function isGenuine(bytes: Uint8Array, originals: readonly Frame[]): boolean {
  const frame = decode(bytes, GROUP);
  if (frame === undefined) return false;
  const tagOf = ({ message, tags }: Frame) => tags[message.kind === 'request' && tags.length > 1 ? TARGET : 0];
  const attachmentOf = ({ attachment }: Frame) => attachment ?? new Uint8Array(0);
  return originals.some(
    (other) =>
      tagOf(frame) === tagOf(other) &&
      equalBytes(frame.body, other.body) &&
      equalBytes(attachmentOf(frame), attachmentOf(other)),
  );
}

/** Gives `count` mutated frames to a new replica, each as a message and as a request, and then the originals. */
export function feedMutatedFrames(authentication: Authentication, count: number) {
  const frames = corpus(authentication);
  const originals = frames.flatMap((frame) => decode(frame, GROUP) ?? []);
  const cluster = new Cluster({ authentication, chunkBytes: 64 });
  const { driver } = cluster.node(TARGET);
  const print = () => fingerprint([{ ...driver.state, dropped: null }, cluster.sent.length]);
  const before = print();
  const random = new Random(count);
  const pick = () => frames[random.below(frames.length)] as Uint8Array;
  for (let fed = 0; fed < count;) {
    const frame = mutate(pick(), pick(), random);
    if (isGenuine(frame, originals)) continue;
    driver.message(cluster.now, nameOf(0), frame);
    driver.request(cluster.now, null, { kind: 'request', frame });
    fed++;
  }
  cluster.settle();
  const isChangedByMutants = print() !== before;
  const dropped = Object.values(driver.state.dropped).reduce((sum, each) => sum + each, 0);
  for (const frame of frames) cluster.inject(0, TARGET, frame);
  const kinds = new Set(originals.map(({ message }) => message.kind));
  return { isChangedByMutants, isChangedByOriginals: print() !== before, dropped, kinds };
}
