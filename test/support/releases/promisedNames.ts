import { join } from 'node:path';

import type { ICredentialType, INodeProperties, INodePropertyCollection } from 'n8n-workflow';
import ts from 'typescript';
import * as names from '../../../src/base/domain/names';

import { AgentSwarmApi } from '../../../credentials/AgentSwarmApi.credentials';
import { AgentSwarmRabbitMqApi } from '../../../credentials/AgentSwarmRabbitMqApi.credentials';
import { AgentSwarmRedisApi } from '../../../credentials/AgentSwarmRedisApi.credentials';
import { OPERATIONS } from '../../../nodes/AgentSwarm/operations';
import { CHAT_MODEL } from '../../../nodes/lib/legacyForms/chatModel';
import { RESOURCES } from '../../../nodes/lib/legacyForms/descriptions';
import { withWording } from '../../../nodes/lib/legacyForms/frozenForm';
import { MONITOR_TRIGGER } from '../../../nodes/lib/legacyForms/monitorTrigger';
import { RUN_IN_PARALLEL } from '../../../nodes/lib/legacyForms/runInParallel';
import { TRIGGER } from '../../../nodes/lib/legacyForms/trigger';
import { versionsWith } from '../../../nodes/lib/forms/versions';
import { agentSwarm } from '../../../src/cli/program';
import { ALERT_TYPES, PROBLEMS } from '../../../src/operations/monitoring/problems/catalog';
import { monitorSchema } from '../../../src/operations/monitoring/settings';
import type { AgentSwarmError } from '../../../src/base/core/errors';
import { groupSchema } from '../../../src/base/domain/groups';
import {
  brokerSchema,
  consumerSchema,
  dispatchSchema,
  payloadSchema,
  redisSchema,
} from '../../../src/base/domain/settings';
import type { DeliveryItem } from '../../../src/base/domain/host';
import type { EventName } from '../../../src/base/domain/events';
import type { Reason } from '../../../src/base/domain/task';
import type { ChildReport } from '../../../src/engine/groups/get';
import { Keys } from '../../../src/base/redis/keys';
import type { TaskReport } from '../../../src/engine/tasks/lookup/getTask';
import type { HistoryEvent } from '../../../src/engine/tasks/lookup/history';
import { OWN } from '../../../src/base/telemetry/attributes';
import { descriptionOf, NODE_TYPES } from '../nodes/nodeTypes';
import { fieldsIn, NEWEST_VERSION } from '../nodes/nodeVersions';
import { textOf } from '../data/pages';

/** Public names that exist only as TypeScript types, and so cannot be listed at run time. */
export interface TypeNames {
  'reasons of dead letters': Reason;
  'error codes': AgentSwarmError['code'];
  'events of a consumer': EventName;
  'events in the history of a task': HistoryEvent['event'];
  'fields of a task': keyof DeliveryItem;
  'fields of a task in swarm': keyof DeliveryItem['swarm'];
  'states of tasks': TaskReport['state'] | ChildReport['state'];
}

const ENGINE = join(__dirname, '../../../src/index.ts');

/** Extracts the string literals of each `TypeNames` member with the TypeScript compiler. */
function typeNames(program: ts.Program): Record<keyof TypeNames, string[]> {
  const checker = program.getTypeChecker();
  const found: Record<string, string[]> = {};
  program.getSourceFile(__filename)?.forEachChild((node) => {
    if (!ts.isInterfaceDeclaration(node)) return;
    for (const property of checker.getTypeAtLocation(node).getProperties()) {
      const type = checker.getTypeOfSymbolAtLocation(property, node);
      const all = type.isUnion() ? type.types : [type];
      found[property.name] = all.map((one) => (one as ts.StringLiteralType).value).sort();
    }
  });
  return found;
}

/** Whether users can reach a class member. They cannot if its key is a symbol, because the package exports none. */
function isPublic(member: ts.Declaration | undefined): boolean {
  if (!member) return true;
  const name = ts.getNameOfDeclaration(member);
  if (name && !ts.isIdentifier(name)) return false;
  return !(ts.getCombinedModifierFlags(member) & ts.ModifierFlags.NonPublicAccessibilityModifier);
}

/**
 * Lists the package's public API: each export with its type, the fields of its parameter and return types, and the
 * public members of each exported class. Moving a type to another file does not change the list.
 */
function exportsOf(program: ts.Program): string[] {
  const checker = program.getTypeChecker();
  const file = program.getSourceFile(ENGINE);
  const module = file && checker.getSymbolAtLocation(file);
  const lines = new Set<string>();
  const seen = new Set<ts.Type>();
  /** Formats a type. Zod schemas are abbreviated, because their fields duplicate the settings types that they parse. */
  const write = (type: ts.Type) =>
    type.getSymbol()?.name.startsWith('Zod')
      ? 'schema'
      : checker.typeToString(type, undefined, ts.TypeFormatFlags.NoTruncation);
  const isOwn = ({ declarations }: ts.Symbol) =>
    declarations?.some((one) => /\/src\/.*\.tsx?$/.test(one.getSourceFile().fileName)) ?? false;
  const visit = (type: ts.Type): void => {
    if (seen.has(type)) return;
    seen.add(type);
    if (type.isUnionOrIntersection()) type.types.forEach(visit);
    const symbol = type.aliasSymbol ?? type.getSymbol();
    if (!symbol || !(type.flags & ts.TypeFlags.Object)) return;
    if (/^(Promise|Array|ReadonlyArray)$/.test(symbol.name)) {
      checker.getTypeArguments(type as ts.TypeReference).forEach(visit);
    }
    type.getCallSignatures().forEach(visitCall);
    // Skip external types, class internals and anonymous types. An anonymous type is already printed inline with its
    // field.
    if (!isOwn(symbol) || type.isClass() || symbol.name.startsWith('__')) return;
    for (const field of type.getProperties().filter(isOwn)) {
      const given = checker.getTypeOfSymbol(field);
      const optional = field.flags & ts.SymbolFlags.Optional ? '?' : '';
      lines.add(`${symbol.name}.${field.name}${optional}: ${write(given)}`);
      visit(given);
    }
  };
  const visitCall = (call: ts.Signature): void => {
    for (const parameter of call.getParameters()) visit(checker.getTypeOfSymbol(parameter));
    visit(call.getReturnType());
  };
  const addMembers = (name: string, ofClass: ts.Symbol): void => {
    const statics = checker.getTypeOfSymbol(ofClass);
    for (const call of statics.getConstructSignatures().filter((it) => isPublic(it.declaration))) {
      const signature = checker.signatureToString(call, undefined, ts.TypeFormatFlags.NoTruncation);
      lines.add(`class ${name}.constructor: ${signature}`);
    }
    const members = [statics, checker.getDeclaredTypeOfSymbol(ofClass)]
      .flatMap((type) => type.getProperties())
      .filter((member) => isOwn(member) && isPublic(member.valueDeclaration));
    for (const member of members) {
      lines.add(`class ${name}.${member.name}: ${write(checker.getTypeOfSymbol(member))}`);
    }
  };
  for (const one of module ? checker.getExportsOfModule(module) : []) {
    const symbol = one.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(one) : one;
    const isValue = (symbol.flags & ts.SymbolFlags.Value) !== 0;
    const type = isValue
      ? checker.getTypeOfSymbol(symbol)
      : checker.getDeclaredTypeOfSymbol(symbol);
    lines.add(isValue ? `${one.name}: ${write(type)}` : `type ${one.name}`);
    if (symbol.flags & ts.SymbolFlags.Class) addMembers(one.name, symbol);
    visit(type);
  }
  return [...lines].sort();
}

/** Flattens an object into `path = value` lines, such as `retry.attempts = 5`. */
function defaultsIn(value: unknown, path: string): string[] {
  const isObject = typeof value === 'object' && value !== null && !Array.isArray(value);
  if (!isObject) return value === undefined ? [] : [`${path} = ${JSON.stringify(value)}`];
  return Object.entries(value).flatMap(([name, inner]) => defaultsIn(inner, `${path}.${name}`));
}

/** Lists the defaults of the engine's settings. The node forms take their defaults from the same schemas. */
const settingsDefaults = () => [
  ...defaultsIn(consumerSchema.parse({ topology: { queue: 'any' } }), 'consumer'),
  ...defaultsIn(dispatchSchema.parse({}), 'dispatch'),
  ...defaultsIn(payloadSchema.parse({}), 'payload'),
  ...defaultsIn(groupSchema.parse({ joinQueue: 'any', joinIntent: 'any' }), 'group'),
  ...defaultsIn(monitorSchema.parse({}), 'monitor'),
  ...defaultsIn(brokerSchema.parse({ hosts: [{ host: 'any', port: 1 }] }), 'broker'),
  ...defaultsIn(redisSchema.parse({ kind: 'standalone' }), 'redis'),
];

/**
 * Returns a suffix that says which node versions show a field, and whether it appears only when the node is used as a
 * tool.
 */
function shownWhere({ displayOptions }: INodeProperties): string {
  const { '@version': versions, '@tool': tool } = displayOptions?.show ?? {};
  const where = [
    ...(versions ? [`version ${versions.map((one) => JSON.stringify(one)).join(', ')}`] : []),
    ...(tool?.includes(true) ? ['tool'] : []),
  ];
  return where.length > 0 ? ` (${where.join(', ')})` : '';
}

/**
 * Returns one line per field, with its options and default: `output: children | counts = "children"`. Defaults are
 * included because n8n does not save a value that equals the default, so changing a default would change existing
 * workflows.
 */
function fieldsOf(properties: readonly INodeProperties[], above = ''): string[] {
  return properties.flatMap((field) => {
    const { name, type, options = [], default: given } = field;
    if (type === 'notice') return [];
    const path = above + name;
    const start =
      type === 'collection' || type === 'fixedCollection' ? '' : ` = ${JSON.stringify(given)}`;
    const values = options.flatMap((option) => ('value' in option ? [option.value] : []));
    const inner = options.flatMap((option) => {
      if ('type' in option) return fieldsOf([option], `${path}.`);
      const { values: fields } = option as INodePropertyCollection;
      return fields ? fieldsOf(fields, `${path}.${option.name}.`) : [];
    });
    const choices = values.length > 0 ? `: ${values.join(' | ')}` : '';
    return [`${path}${choices}${start}${shownWhere(field)}`, ...inner];
  });
}

/**
 * Returns the fields that a node version shows for an operation. Leaves out Tool Description, and the variants that
 * replace a field in a tool or under another condition. `test/unit/nodes/versions.test.ts` pins those.
 */
function operationForm(version: number, resource: string, operation: string): INodeProperties[] {
  const shown = fieldsIn(version, descriptionOf('agentSwarm').properties).filter(
    ({ name, displayOptions: { show } = {} }) =>
      name !== 'toolDescription' &&
      show?.resource?.includes(resource) &&
      show.operation?.includes(operation),
  );
  // A field that has moved to Options has an invisible twin.
  const variantOf = (name: string) =>
    shown.find((field) => field.name === name && field.type !== 'hidden') ??
    shown.find((field) => field.name === name);
  return shown.filter((field) => variantOf(field.name) === field);
}

/** Lists the form fields of each node and operation: those of the legacy versions together, then each later version. */
function formFields(): Record<string, string[]> {
  const nodes = Object.entries({
    agentSwarmTrigger: TRIGGER,
    agentSwarmMonitorTrigger: MONITOR_TRIGGER,
    rateLimitedChatModel: CHAT_MODEL,
    runInParallel: RUN_IN_PARALLEL,
  }).map(([type, frozen]) => ({
    title: type,
    frozen,
    formOf: (version: number) => fieldsIn(version, descriptionOf(type).properties),
  }));
  const operations = Object.entries(RESOURCES).flatMap(([resource, all]) =>
    Object.keys(OPERATIONS[resource as keyof typeof OPERATIONS])
      .sort((a, b) => a.localeCompare(b, 'en'))
      .map((name) => ({
        title: `agentSwarm ${resource} ${name}`,
        frozen: all[name] ?? {},
        formOf: (version: number) => operationForm(version, resource, name),
      })),
  );
  const forms = [...nodes, ...operations];
  return Object.fromEntries([
    ...forms.map(
      ({ title, frozen, formOf }) =>
        [title, fieldsOf(withWording(frozen, formOf(NEWEST_VERSION)))] as const,
    ),
    ...versionsWith('hasGroupedForm').flatMap((version) =>
      forms.map(
        ({ title, formOf }) => [`${title}, version ${version}`, fieldsOf(formOf(version))] as const,
      ),
    ),
  ]);
}

const ownFields = ({ name, properties }: Pick<ICredentialType, 'name' | 'properties'>) =>
  [name, fieldsOf(properties)] as const;

/** Lists the Redis key and channel patterns by calling each function of `Keys` with placeholders. */
function redisKeys(): string[] {
  const keys = new Keys('<prefix>');
  const functions = Object.values(keys).filter((value) => typeof value === 'function');
  const one = (functions as ((...of: string[]) => string)[]).map((make) =>
    make(...['<name>', '<key>', '<vhost>'].slice(0, make.length)).replace(
      /(?<=:minutes:)\d+$/,
      '<hour>',
    ),
  );
  return [
    ...one,
    ...keys.group('<name>'),
    ...keys.rateLimit('<name>'),
    ...Object.values(keys.cancellations('<name>')),
  ];
}

/** Lists every CLI command with its options and environment variables, parsed from the `--help` output. */
async function commands(words: readonly string[] = []): Promise<string[]> {
  let help = '';
  const out = (text: string) => (help += text);
  await agentSwarm({ argv: ['node', 'agent-swarm', ...words, '--help'], env: {}, out, error: out });
  const matches = (text: string, pattern: RegExp) => [...text.matchAll(pattern)].map(([it]) => it);
  const options = help.split(/(?<=^ {2}(?:-\w, )?)(?=--)/gm).flatMap((text) => {
    const [option] = /^--[\w-]+/.exec(text) ?? [];
    const [start = ''] = /\(default: [^)]+\)/.exec(text.replace(/\s+/g, ' ')) ?? [];
    return option ? [`${option} ${start}`.trimEnd()] : [];
  });
  const variables = matches(help.replace(/\s+/g, ' '), /(?<=\(env: )\w+/g);
  const [, below = ''] = help.split('\nCommands:\n');
  const inner = matches(below, /(?<=^ {2})[a-z][\w-]*/gm).filter((name) => name !== 'help');
  const all = await Promise.all(inner.map((name) => commands([...words, name])));
  const name = ['agent-swarm', ...words].join(' ');
  return [name, ...[...options, ...variables].map((one) => `${name} ${one}`), ...all.flat()];
}

/** Lists the metric names. Those outside the catalogue cannot be listed at run time, and come from the source code. */
export const metricNames = () => [
  ...new Set(
    textOf('src/operations/monitoring/metrics.ts').match(
      /(?<=')(?:source|queue|tasks|callbacks|rate_limit|tenant|model|budget|wait|run)_\w+(?=')/g,
    ),
  ),
  ...Object.values(PROBLEMS).flatMap(({ metric }) => metric?.name ?? []),
];

/**
 * Collects the package's public names. They must not change, because users, saved workflows, stored data and dashboards
 * depend on them.
 */
export async function promisedNames(): Promise<Record<string, readonly string[]>> {
  const { HEADER, DEAD_EXCHANGE, DELIVERY_EXCHANGE, RETURN_EXCHANGE, UNDELIVERABLE } = names;
  const delays = (['former', 'ordinary', 'urgent'] as const).map((kind) =>
    names.delayQueueName(0, kind),
  );
  const program = ts.createProgram([__filename, ENGINE], {
    strict: true,
    skipLibCheck: true,
    types: ['node'],
    esModuleInterop: true,
    module: ts.ModuleKind.CommonJS,
    target: ts.ScriptTarget.ES2023,
  });
  const ofQueue = [names.deadQueueOf, names.returnQueueOf, (one: string) => names.laneOf(one, 0)];
  return {
    nodes: NODE_TYPES.map(({ description }) => description.name),
    ...formFields(),
    ...Object.fromEntries(
      [new AgentSwarmApi(), new AgentSwarmRabbitMqApi(), new AgentSwarmRedisApi()].map(ownFields),
    ),
    headers: Object.values(HEADER),
    'queues and exchanges': [
      ...[DEAD_EXCHANGE, DELIVERY_EXCHANGE, RETURN_EXCHANGE, UNDELIVERABLE, ...delays],
      ...[names.markOf('<cluster>'), ...ofQueue.map((nameOf) => nameOf('<queue>'))],
    ],
    'keys and channels in Redis': redisKeys(),
    ...typeNames(program),
    alerts: ALERT_TYPES,
    'metrics, after agent_swarm_': metricNames(),
    'attributes of traces': Object.values(OWN),
    'commands, with options and environment variables': await commands(),
    'defaults of settings': settingsDefaults(),
    'exports to programs': exportsOf(program),
  };
}
