/**
 * Copies values when a core hands them over. A layer of a stack can handle several events before its effects run, and a
 * record can wait for the disk. By then the core may have changed an object that the value shares with its state.
 */
import type { RequestId } from './event.ts';
import type { Name } from './name.ts';
import { DirectPort } from './part-port.ts';
import { copyValue } from './value-copy.ts';

const trusted = new WeakSet<object>();

/** Declares that a core never changes a value after it has passed it to `out`, which saves the copies. */
export function needsNoCopies<C extends object>(core: C): C {
  trusted.add(core);
  return core;
}

/** Returns false if the core was passed to `needsNoCopies`. */
export const needsCopies = (core: object): boolean => !trusted.has(core);

/** An `out` that forwards every effect unchanged. */
export class ForwardingPort extends DirectPort {
  protected scope(name: Name): Name {
    return name;
  }

  protected tag(_field: string, value: unknown): unknown {
    return value;
  }
}

/** An `out` that copies records. */
export class RecordCopyingPort extends ForwardingPort {
  override persist(token: Name, record: unknown): void {
    super.persist(token, copyValue(record));
  }
}

/** An `out` that copies every value. */
export class CopyingPort extends ForwardingPort {
  override reply(id: RequestId | null, reply: unknown): void {
    super.reply(id, copyValue(reply));
  }

  protected override tag(_field: string, value: unknown): unknown {
    return copyValue(value);
  }
}
