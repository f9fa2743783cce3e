/** Explains why a thread could not import a module that the main thread has loaded. */

const LOADER =
  "Threads import modules with Node.js, without the transforms of a test runner or dev server. If the module needs a loader for '.js' suffixes, path aliases, enums or decorators, start Node.js with --import tsx. In Vitest, set test.execArgv to ['--import', 'tsx'].";

const ADVICE: Readonly<Record<string, string>> = {
  ERR_MODULE_NOT_FOUND: LOADER,
  MODULE_NOT_FOUND: LOADER,
  ERR_INVALID_MODULE_SPECIFIER: LOADER,
  ERR_PACKAGE_IMPORT_NOT_DEFINED: LOADER,
  ERR_UNSUPPORTED_DIR_IMPORT: LOADER,
  ERR_UNSUPPORTED_TYPESCRIPT_SYNTAX: LOADER,
  ERR_UNKNOWN_FILE_EXTENSION: `${LOADER} The flag --no-strip-types also has this effect.`,
  ERR_UNSUPPORTED_NODE_MODULES_TYPE_STRIPPING: 'Compile that package to JavaScript, or use a loader: --import tsx.',
  ERR_ACCESS_DENIED:
    'Node.js runs with --permission. Grant the access with its --allow-* flag, such as --allow-fs-read.',
};

/** Returns the sentences that tell the user how to fix a failed import of `url`. */
export function loadAdvice(url: string, error: unknown): string {
  const { code, name, url: missing } = (error ?? {}) as Readonly<Record<string, unknown>>;
  if (code === 'ERR_MODULE_NOT_FOUND' && missing === url)
    return "The file does not exist. If the program is bundled, use the plugin in 'troupe/bundler' and deploy the whole output directory.";
  if (typeof code === 'string' && Object.hasOwn(ADVICE, code)) return ADVICE[code] as string;
  // `JSON.parse` throws a SyntaxError too, so this advice has to remain conditional.
  const fix = 'Fix the module so that it loads in a worker thread.';
  return name === 'SyntaxError' ? `${fix} ${LOADER}` : fix;
}
