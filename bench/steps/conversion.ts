import { startProvider } from '../../test/support/llm/provider';
import { startSwarmWorld } from '../../test/support/n8n/swarmWorld';
import { startOwning } from '../../test/support/process/owned';
import {
  EDITS,
  type Outcome,
  repeatPrompt,
  runConversion,
} from '../../test/support/workflows/loopConversion';

interface Conversion {
  readonly edits: number;
  /** How many of the runs with one forgotten edit end with an error, and how many wrong cells they write. */
  readonly errors: number;
  readonly wrong_cells: number;
  readonly forgotten: Record<string, Outcome & { readonly paid: number }>;
}

/** Converts a loop in a real n8n, and then again without each one of the edits. */
export async function measureConversion(): Promise<Conversion> {
  const { stop, forgotten } = await startOwning(async ({ own, stop }) => {
    const world = await own(startSwarmWorld({ mode: 'single' }));
    const { url, calls } = await own(startProvider({ answer: repeatPrompt }));
    const credential = { name: 'LLM', type: 'openAiApi', data: { apiKey: 'any', url } };
    const openAi = await world.n8n.api.createCredential(credential);
    const whole = await runConversion(world, openAi, 'whole', EDITS);
    if (whole.right === 0 || whole.wrong > 0 || whole.error)
      throw new Error(`The complete conversion does not work: ${JSON.stringify(whole)}`);
    const forgotten: Conversion['forgotten'] = {};
    for (const [at, edit] of EDITS.entries()) {
      const before = calls.length;
      const outcome = await runConversion(world, openAi, `without-${at}`, EDITS.toSpliced(at, 1));
      forgotten[edit] = {
        ...outcome,
        error: outcome.error?.slice(0, 90),
        paid: calls.length - before,
      };
    }
    return { stop, forgotten };
  });
  await stop();
  const runs = Object.values(forgotten);
  return {
    edits: EDITS.length,
    errors: runs.filter(({ error }) => error).length,
    wrong_cells: runs.reduce((sum, { wrong }) => sum + wrong, 0),
    forgotten,
  };
}
