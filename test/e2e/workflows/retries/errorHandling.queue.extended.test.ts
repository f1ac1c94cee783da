import { ACTION } from '../../../support/n8n/swarmWorld';
import { useSharedN8n } from '../../../support/n8n/useSharedN8n';
import { atVersion } from '../../../support/nodes/nodeParameters';
import { inTurn } from '../../../support/nodes/workflowNodes';
import { eventually } from '../../../support/time/until';
import { hintsOf } from '../../../support/workflows/recorded/hints';
import { REFUSALS } from '../../../support/workflows/recorded/provider';
import {
  agent,
  asModel,
  chain,
  chatBody,
  MODEL,
  node,
  recorderPerTest,
} from '../../../support/workflows/recorded/recorder';
import {
  fallback,
  FALLBACK_MODEL,
  http,
  NEVER_ERROR,
  publishBehindBoth,
} from '../../../support/workflows/recorded/workflows';
import { modelsOf, SHORT_429, withFallback } from './fallbacks';

/* How metering combines with a workflow's own error handling, and what the hints then say. */

const withRecorder = recorderPerTest(useSharedN8n());

/** On a busy machine, any request may wait for a second. */
const withoutWaits = (hints: string[]) => hints.map((hint) => hint.replace(/, waited \d+ s/, ''));

test.concurrent('a primary model waits for a pause instead of falling back', () =>
  withRecorder(async (recorder, world) => {
    const model = `paused-${recorder.queue}`;
    const workflow = fallback(
      agent({ needsFallback: true }),
      (r) => r.openAi({}, 'Model', model),
      {},
    );
    const run = await publishBehindBoth(recorder, workflow);
    await run('a');
    const { rateLimits } = world;
    const name = (await rateLimits.names()).find((one) => one.includes(model)) ?? '';
    await rateLimits.setPaused(name, 'pause');
    const running = run('b');
    await eventually(async () =>
      expect(await world.keys.keys()).toContainEqual(
        expect.stringContaining(`${recorder.queue}}:rate-limit-wait`),
      ),
    );
    expect(recorder.provider.received).toEqual([]);
    await rateLimits.setPaused(name, 'resume');
    expect(modelsOf(await running)).toEqual([model]);
  }),
);

test.concurrent(
  "a budget's refusal does not reach a fallback model that would fit the budget",
  () =>
    withRecorder(async (recorder) => {
      const models = [
        { model: MODEL, input: 1e6, output: 0 },
        { model: FALLBACK_MODEL, input: 0.01, output: 0.01 },
      ];
      const trigger = { budget: { maxCostPerTask: 0.5 }, prices: { models } };
      const run = await publishBehindBoth(
        recorder,
        withFallback({ onError: 'continueRegularOutput' }, trigger),
      );
      expect(modelsOf(await run('a'))).toEqual([]);
      expect(await recorder.ended('a')).toMatchObject({ reason: 'budget_exceeded' });
    }),
);

test.concurrent(
  'Rate-Limited Chat Model waits out a 429 although a fallback model is connected',
  () =>
    withRecorder(async (recorder) => {
      const run = await publishBehindBoth(recorder, {
        build: (r) => [
          [
            agent({ needsFallback: true }),
            r.own.limitedModel(''),
            r.openAi(),
            r.openAi({}, 'Fallback', FALLBACK_MODEL),
          ],
          [
            asModel('Model', 'Limited Model'),
            asModel('Limited Model'),
            asModel('Fallback', 'Root', 1),
          ],
        ],
        script: ({ nth }) => (nth === 1 ? SHORT_429 : {}),
      });
      const ran = await run('a');
      expect(modelsOf(ran)).toEqual([MODEL, MODEL]);
      expect(hintsOf(ran.execution)[1]).toContain('2 LLM requests (1 failed)');
    }),
);

test.concurrent(
  "in version 3, a 429 that outlasts Max Wait fails with the rate limit's error despite Never Error",
  () =>
    withRecorder(async (recorder) => {
      const workflow = http(NEVER_ERROR, {}, { script: () => REFUSALS[429] });
      const trigger = atVersion(recorder.trigger({ maxWaitMinutes: 0.5 }), 3);
      const { execution } = await (await publishBehindBoth(recorder, workflow, trigger))('a');
      expect(execution.data?.resultData.error?.message).toContain(
        'is blocked, because the provider returned 429',
      );
      expect(withoutWaits(hintsOf(execution))[1]).toBe(
        'Root: Metered by "Trigger": 1 LLM request (1 failed), $0.00',
      );
    }),
);

test.concurrent(
  'while the Flex tier is full, standard requests with the same key and model are sent',
  () =>
    withRecorder(async (recorder) => {
      const options = { serviceTier: '={{ $json.intent }}' };
      await recorder.publish(
        [
          recorder.trigger(),
          chain('Hello'),
          recorder.openAi({ options, responsesApiEnabled: true }),
        ],
        [...inTurn('Trigger', 'Root'), asModel()],
      );
      // A block of this length would outlast the wait for the standard task.
      const full = { ...REFUSALS[429], headers: { 'retry-after': '3600' } };
      recorder.provider.script = ({ body }) => (body.service_tier === 'flex' ? full : {});
      await recorder.send('nightly', { intent: 'flex' });
      await eventually(() => expect(recorder.provider.received).not.toHaveLength(0));
      await recorder.send('chat', { intent: 'default' });
      expect(await recorder.ended('chat')).toMatchObject({ state: 'done' });
      expect(recorder.provider.received.map(({ body }) => body.service_tier)).toEqual([
        'flex',
        'default',
      ]);
    }),
);

test.concurrent(
  'the hints count reused responses, estimates, a sub-workflow and a corrected cost',
  () =>
    withRecorder(async (recorder, world) => {
      const { own } = recorder;
      const sub = await recorder.publish(
        [
          own.called(),
          own.task('Progress', 'reportProgress', { message: 'Asking' }),
          chain('Inner'),
          recorder.openAi(),
        ],
        [...inTurn('Called', 'Progress', 'Root'), asModel()],
      );
      const ask = node('Ask', 'set', 3.4, {
        mode: 'raw',
        jsonOutput: "={{ { q: 'Attempt ' + $('Trigger').item.json.swarm.attempt } }}",
      });
      const report = { resource: 'rateLimit', operation: 'reportUsage', cost: '0.5' };
      const { execution } = await recorder.publish(
        [
          recorder.trigger({
            ifRunFails: 'retry',
            initialBackoffSeconds: 0.05,
            prices: { models: [{ model: MODEL, input: 0, output: 1000 }] },
          }),
          ...[
            chain('Outer'),
            recorder.openAi(),
            own.when('First?', "={{ $('Trigger').item.json.swarm.attempt }}", 1),
            own.stop(),
          ],
          ...[own.call(sub.workflowId), ask],
          // Fewer tokens than a response has, so the estimate is the same on a worker that has seen none.
          recorder.http('Lost', '/chat/completions', chatBody('max_tokens: 8, '), {
            onError: 'continueRegularOutput',
          }),
          recorder.http('Speech', '/audio/speech', {
            specifyBody: 'json',
            jsonBody: '{"model":"own-voice"}',
          }),
          { ...node('Report', '', 4, report), type: ACTION, credentials: world.credentials },
        ],
        [
          ...inTurn('Trigger', 'Root', 'First?', 'Break'),
          { from: 'First?', output: 1, to: 'Ask' },
          ...inTurn('Ask', 'Lost', 'Call', 'Speech', 'Report'),
          asModel(),
        ],
      );
      recorder.provider.script = ({ text }) => ({ resetsConnection: text.includes('Attempt') });
      await recorder.send('a');
      expect(withoutWaits(hintsOf(await execution(1)))).toEqual([
        'Trigger: LLM requests of this execution: 1 sent, $0.010',
        'Root: Metered by "Trigger": 1 LLM request, $0.010',
      ]);
      expect(withoutWaits(hintsOf(await execution(2)))).toEqual([
        'Trigger: LLM requests of this execution: 3 sent (1 failed), about $0.52, 1 estimated, 1 reused from an earlier attempt',
        'Root: Metered by "Trigger": 0 LLM requests, 1 reused from an earlier attempt',
        'Lost: Metered by "Trigger": 1 LLM request (1 failed), about $0.0080, 1 estimated',
        'Speech: Metered by "Trigger": 1 LLM request, 1 without a price',
        'Report: Metered by "Trigger": corrects the cost of earlier LLM requests by $0.50',
      ]);
      expect(withoutWaits(hintsOf(await sub.execution(1)))).toEqual([
        'Root: Metered by "Trigger": 1 LLM request, $0.010',
      ]);
      expect((await recorder.ended('a')).usage).toMatchObject({
        calls: 4,
        cost_usd: 0.528,
        is_estimated: true,
      });
    }),
);
