#!/usr/bin/env node
import { runCli } from '@troupe/cli';

await runCli(process.argv.slice(2));
