import { fstatSync, fsyncSync, writeFileSync } from 'node:fs';

import type { Terminal } from './options';

const STDOUT = 1;

/** The standard output of the process. */
export function openStdout(): Pick<Terminal, 'out' | 'archive'> {
  let isArchive = false;
  process.stdout.on('error', (error: NodeJS.ErrnoException) => {
    // The failed write reports it.
    if (isArchive) return;
    // Whoever reads the output may have seen enough, as `head` has.
    if (error.code !== 'EPIPE') throw error;
    process.exit();
  });
  const isFile = () => fstatSync(STDOUT).isFile();
  return {
    out: (text) => process.stdout.write(text),
    archive: {
      async write(text) {
        isArchive = true;
        // For a file, process.stdout ignores a partial write, as on a full disk.
        if (isFile()) return writeFileSync(STDOUT, text);
        await new Promise<void>((resolve, reject) => {
          process.stdout.write(text, (error) => (error ? reject(error) : resolve()));
        });
      },
      sync() {
        if (isFile()) fsyncSync(STDOUT);
      },
    },
  };
}
