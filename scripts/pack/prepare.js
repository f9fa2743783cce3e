/**
 * npm runs this after every `npm ci`, and before it packs a Git dependency. It does nothing except in the temporary
 * clone of `npm install troupe@git+…`. It is JavaScript because `npm ci` may run on a Node.js that cannot strip types.
 */
if (/[\\/]_cacache[\\/]tmp[\\/]git-clone\w+$/.test(process.cwd())) await import('./git-install.ts');
