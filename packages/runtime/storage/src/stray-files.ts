/** The entries that a file system or a file manager adds to a directory. */
const SYSTEM_NAMES: readonly string[] = [
  'lost+found',
  'System Volume Information',
  '$RECYCLE.BIN',
  'Thumbs.db',
  'desktop.ini',
];

/** Whether a directory with this entry still counts as empty, as with `.gitkeep`. Troupe's own markers do not. */
export function isStray(name: string): boolean {
  return SYSTEM_NAMES.includes(name) || (name.startsWith('.') && !name.startsWith('.troupe-'));
}
