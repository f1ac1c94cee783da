import { readOptions, USAGE } from './demo/options.mjs';
import { start } from './setup/start.mjs';

async function demo() {
  const options = readOptions(process.argv.slice(2), process.env);
  if (options.help) {
    process.stdout.write(USAGE);
    return;
  }
  for (const notice of options.notices) console.error(notice);
  const { rabbitmq, redis } = options.servers;
  const stages = [
    'demo',
    ...(rabbitmq.kind === 'url' ? ['existingRabbitMq'] : []),
    ...(redis.kind === 'url' ? ['existingRedis'] : []),
  ];
  await start('npm run demo', stages, async () => {
    const { launch } = await import('./demo/launch.mjs');
    return { main: () => launch(options, stages) };
  });
}

demo().catch((error) => {
  console.error(error.message);
  process.exitCode = 1;
});
