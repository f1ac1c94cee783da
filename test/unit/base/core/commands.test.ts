import { execFileSync } from 'node:child_process';

import { Command } from 'commander';
import * as fc from 'fast-check';

import { redisWord, shellWord } from '../../../../src/base/core/commands';
import { howToMove, listDeadLettersCommand } from '../../../../src/engine/queues/queues';

/**
 * Runs `command` in a real shell and returns the arguments that the CLI would receive. `PATH` is empty, so a quoting
 * bug cannot start another program.
 */
function argumentsOf(command: string): string[] {
  const script = `PATH=; show() { printf '%s\\0' "$@"; }; ${command.replace(/^.*?agent-swarm/, 'show')}`;
  return execFileSync('sh', ['-c', script], { encoding: 'utf8' }).split('\0').slice(0, -1);
}

const NAMES = ['Acme & Co orders', "Ann's", '$(echo x)`echo y`', '*', '~', '#1', 'a"b\\', 'Größe'];

test.each([...NAMES, '-x', '--all', '-- a'])(
  'commands suggested in error hints pass the queue name %s to the CLI unchanged',
  (name) => {
    const parsed = (hint: string) => {
      const command = new Command().exitOverride().argument('<queue>');
      for (const option of ['--dead-queue <q>', '--to <q>', '--all', '--yes'])
        command.option(option);
      command.parse(argumentsOf(hint).slice(2), { from: 'user' });
      return [command.args, command.opts()];
    };
    const to = `${name} 2`;
    expect(parsed(howToMove(name, to))).toEqual([
      [name],
      { deadQueue: name, to, all: true, yes: true },
    ]);
    expect(parsed(listDeadLettersCommand(name, to))).toEqual([[name], { deadQueue: to }]);
  },
);

test('shellWord quotes any string as a single shell argument', async () => {
  const texts = await fc.sample(fc.oneof(fc.string(), fc.string({ unit: 'grapheme' })), {
    numRuns: 500,
  });
  expect(argumentsOf(`agent-swarm ${texts.map(shellWord).join(' ')}`)).toEqual(texts);
});

test('ordinary names are not quoted', () => {
  expect(listDeadLettersCommand('mail.in-2')).toBe('agent-swarm dead-letters list mail.in-2');
  expect(['~swarm:*', "ann's"].map(redisWord)).toEqual(['~swarm:*', '"ann\'s"']);
});
