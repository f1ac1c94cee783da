import { stat } from 'node:fs/promises';

import type { Command } from 'commander';

import { checkDepth } from '../base/core/depth';
import { ValidationError } from '../base/core/errors';
import { currentTime, DAY_MS } from '../base/core/time';
import { invalidValue } from '../base/core/values/text';
import { readDate } from '../base/core/values/dates';
import { BUNDLED, bundledProviders, type ListedProvider } from '../llm/prices/priceList';
import { misspeltFields, parsePriceList, PRICE_LIST_URL } from '../llm/prices/priceListFile';
import { type Review, reviewPriceList } from '../llm/prices/priceListReview';
import { REFRESH_MS } from '../llm/prices/redisCache';
import {
  readStoredPriceList,
  removePriceList,
  storePriceList,
  takesPrecedence,
} from '../llm/prices/storedPriceList';
import { readTextFile } from '../base/messages/body';
import { type RedisClient, withRedis } from '../base/redis/client';
import {
  formatJson,
  formatLines,
  redisSettings,
  type ServerFlags,
  type Terminal,
  withRedisFlags,
} from './options';

/** Maximum size of a price list file, about 30 times its size in 2026. Every n8n process holds the list in memory. */
const MAX_BYTES = 20_000_000;

const TAKES_EFFECT = `Running n8n processes use it within ${REFRESH_MS / 1000} seconds.`;

/** Registers `agent-swarm prices`. */
export function addPricesCommand(program: Command, terminal: Terminal): void {
  const using = <T>(flags: ServerFlags, use: (redis: RedisClient) => Promise<T>) =>
    withRedis(redisSettings(flags, terminal.env), use);
  const command = program
    .command('prices')
    .description('Show or replace the price list for LLM requests.');

  withRedisFlags(command.command('show', { isDefault: true }))
    .description('Show the price list in use.')
    .option('--json', 'print JSON')
    .action(async (flags: ServerFlags & { readonly json?: boolean }) => {
      const status = await using(flags, readStatus);
      terminal.out(flags.json ? formatJson(status) : formatLines(describe(status)));
    });

  withRedisFlags(command.command('load'))
    .description('Store a newer price list in Redis. No restart is needed.')
    .argument('<file>', `a copy of ${PRICE_LIST_URL}`)
    .option(
      '--date <date>',
      'date of the list, such as 2026-12-24 (default: the modification date of the file)',
    )
    .action(async (file: string, flags: ServerFlags & { readonly date?: string }) => {
      const { providers, changed, changes, warnings } = await readList(file);
      const date = flags.date === undefined ? changed : readDayFlag(flags.date);
      checkDate(date, flags.date === undefined ? `The date of ${file}` : '--date');
      if (flags.date === undefined) await checkLooksNewer(providers, file);
      await using(flags, (redis) => storePriceList(redis, date, providers));
      const loaded = `Loaded the price list of ${date} with ${modelsOf(providers).size} models.`;
      const differences =
        changes.length > 0
          ? ['These prices differ from the bundled list:', ...changes.map((line) => `  ${line}`)]
          : ['No price differs from the bundled list.'];
      terminal.out(formatLines([...differences, `${loaded} ${TAKES_EFFECT}`, ...warnings]));
    });

  withRedisFlags(command.command('reset'))
    .description('Remove the loaded price list and use the bundled one.')
    .action(async (flags: ServerFlags) => {
      const line = (await using(flags, removePriceList))
        ? `The bundled price list of ${BUNDLED.date} applies again. ${TAKES_EFFECT}`
        : `No price list was loaded. The bundled list of ${BUNDLED.date} applies.`;
      terminal.out(formatLines([line]));
    });
}

interface Status {
  readonly source: 'loaded' | 'bundled';
  readonly date: string;
  readonly models: number;
  readonly bundled_date: string;
  readonly warnings: readonly string[];
}

async function readStatus(redis: RedisClient): Promise<Status> {
  const stored = await readStoredPriceList(redis);
  const why = stored?.providers
    ? 'is older than the bundled list, so it prices only the models that the bundled list lacks'
    : 'is ignored, because it cannot be read';
  const ignored = `The loaded list of ${stored?.date} ${why}. Load a newer list, or run "agent-swarm prices reset".`;
  const loaded = takesPrecedence(stored) ? stored : undefined;
  const unusable = (loaded?.ignored ?? []).map(
    (model) =>
      `The loaded entry ${model} is ignored, because its prices are null or in LiteLLM's format. Correct the list, and load it again.`,
  );
  const date = loaded?.date ?? BUNDLED.date;
  return {
    source: loaded ? 'loaded' : 'bundled',
    date,
    models: modelsOf(loaded?.providers ?? (await bundledProviders())).size,
    bundled_date: BUNDLED.date,
    warnings: stored && !loaded ? [ignored] : unusable,
  };
}

function describe({ source, date, models, warnings }: Status): string[] {
  const fallback = `Models that it does not include are priced from the bundled list of ${BUNDLED.date}.`;
  return [
    `The ${source} price list of ${date} is in use. It has ${models} models.`,
    ...(source === 'loaded' ? [fallback] : []),
    ...warnings,
  ];
}

const modelsOf = (providers: readonly ListedProvider[]) =>
  new Set(providers.flatMap(({ id, models }) => models.map((model) => `${id} ${model.id}`)));

interface ListFile extends Review {
  readonly providers: ListedProvider[];
  /** The modification date of the file. */
  readonly changed: string;
}

/** @throws ValidationError if the file is unreadable, too large or not a valid price list */
async function readList(file: string): Promise<ListFile> {
  const hint = `Download ${PRICE_LIST_URL} and pass the path of the file.`;
  const unreadable = ({ code }: NodeJS.ErrnoException) => {
    throw new ValidationError(file, `cannot be read (${code})`, hint);
  };
  const { size, mtime } = await stat(file).catch(unreadable);
  if (size > MAX_BYTES) throw new ValidationError(file, 'is too large for a price list', hint);
  const json = await readTextFile(file, file);
  const providers = checkDepth(file, parsePriceList(json, file));
  // Parse the bundled list too, so that both lists have the same fields when they are compared.
  const bundled = parsePriceList(JSON.stringify(await bundledProviders()), 'The bundled list');
  const { changes, warnings } = reviewPriceList(providers, bundled, file);
  const changed = mtime.toISOString().slice(0, 10);
  return { providers, changed, changes, warnings: [...misspeltFields(json), ...warnings] };
}

const DATE_HINT = 'Specify the date on which the list was downloaded, as in --date 2026-12-24.';

function readDayFlag(text: string): string {
  const { day, isMonth } = readDate(text, '--date', DATE_HINT);
  if (isMonth) throw invalidValue('--date', 'is not a date', text, DATE_HINT);
  return day;
}

/** @throws ValidationError if the date is in the future or before the date of the bundled price list */
function checkDate(date: string, field: string): void {
  // Allow one day of slack, because the user's local date may be ahead of UTC.
  if (Date.parse(date) > currentTime() + DAY_MS) {
    throw new ValidationError(field, `is in the future (${date})`, DATE_HINT);
  }
  if (date < BUNDLED.date) {
    throw new ValidationError(
      field,
      `is ${date}, before the date of the bundled price list (${BUNDLED.date})`,
      `Download the current list from ${PRICE_LIST_URL}. If your own prices still apply, specify today's date with --date.`,
    );
  }
}

/**
 * Guards against loading an outdated price list. The file contains no date, and copying resets its modification time,
 * so this compares the number of models, which grows over time.
 *
 * @throws ValidationError if the list has fewer models than the bundled list
 */
async function checkLooksNewer(providers: readonly ListedProvider[], file: string): Promise<void> {
  const [own, bundled] = [modelsOf(providers), modelsOf(await bundledProviders())];
  if (own.size >= bundled.size) return;
  throw new ValidationError(
    file,
    `has fewer models than the bundled price list of ${BUNDLED.date} (${own.size} instead of ${bundled.size}), so it may be older`,
    'If it is newer, or lists only some models on purpose, specify its date with --date.',
  );
}
