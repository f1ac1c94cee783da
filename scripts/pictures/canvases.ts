import type { WorkflowDraft } from '../../test/support/n8n/n8nRecords';
import { capture, settle } from './camera';
import { loop, subWorkflow } from './conversions';
import { type KnownCredentials, type Picture, type Pictures, show } from './studio';
import { agentWithTools, convertedWebhook, fanOutAndJoin, withoutNotes } from './workflows';

const EXAMPLES = [
  'first-swarm',
  'summarise-leads',
  'first-agent',
  'research-swarm',
  'document-pipeline',
  's3-files',
  'summarise-pdfs',
  'signup',
  'approval',
  'two-providers',
  'agent-batches',
  'nightly-bulk',
  'customer-budgets',
  'chat',
  'on-call',
];

/** Leaves room for the nodes' names, which lie outside their boxes. */
const MARGINS = { left: 64, right: 48, top: 32, bottom: 72 };

const canvasOf =
  (
    build: (known: KnownCredentials) => WorkflowDraft | Promise<WorkflowDraft>,
    margins = MARGINS,
  ): Picture =>
  async (studio, name) => {
    const { page, known } = studio;
    await show(studio, await build(known));
    await page.getByTestId('zoom-to-fit').click();
    await settle(page);
    await capture(page, name, [page.getByTestId(/^canvas-(node|handle-plus)$/)], margins);
  };

/** Workflows on n8n's canvas, cropped to their nodes. */
export const CANVASES: Pictures = {
  ...Object.fromEntries(
    EXAMPLES.map((name) => [
      `example-${name}`,
      canvasOf((known) => withoutNotes(`${name}.json`, known)),
    ]),
  ),
  'convert-webhook': canvasOf(convertedWebhook),
  'convert-loop-before': canvasOf((known) => loop(known, false), { ...MARGINS, right: 80 }),
  'convert-loop-after': canvasOf((known) => loop(known, true)),
  'convert-sub-workflow-before': canvasOf((known) => subWorkflow(known, false)),
  'convert-sub-workflow-after': canvasOf((known) => subWorkflow(known, true)),
  'swarm-master': canvasOf((known) => fanOutAndJoin(known).parent),
  'swarm-tools': canvasOf(agentWithTools),
};
