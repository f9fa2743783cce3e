#!/usr/bin/env node
// The root manifest's executable. An installation from Git replaces its contents: see pack/git-install.ts.
import '../packages/troupe/src/bin.ts';
