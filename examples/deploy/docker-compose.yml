# n8n in queue mode with the package installed: main process, workers, PostgreSQL, RabbitMQ, and Valkey as the Redis server.
# See docs/install.md for how to start the stack.
#
# The editor is at http://localhost:5678. New Agent Swarm credentials are prefilled with the servers below.

x-n8n:
  &n8n # All n8n processes share one image, because workers also need the package to run its nodes.
  image: n8n-agent-swarm:${N8N_VERSION:?set it in .env}
  # The image is built locally, so `docker compose pull` must not look for its name in a registry.
  pull_policy: never
  restart: unless-stopped
  # Must cover N8N_GRACEFUL_SHUTDOWN_TIMEOUT, or Docker kills n8n while executions are still finishing.
  stop_grace_period: 1h
  environment: &environment
    EXECUTIONS_MODE: queue
    DB_TYPE: postgresdb
    DB_POSTGRESDB_HOST: postgres
    DB_POSTGRESDB_DATABASE: n8n
    DB_POSTGRESDB_USER: n8n
    DB_POSTGRESDB_PASSWORD: ${POSTGRES_PASSWORD:?set it in .env}
    QUEUE_BULL_REDIS_HOST: redis
    QUEUE_BULL_REDIS_PASSWORD: ${REDIS_PASSWORD:?set it in .env}
    # Enables /healthz on workers, for the health check below.
    QUEUE_HEALTH_CHECK_ACTIVE: 'true'
    N8N_ENCRYPTION_KEY: ${N8N_ENCRYPTION_KEY:?set it in .env}
    # The public base URL of n8n, used for webhook and form URLs.
    N8N_WEBHOOK_URL: ${N8N_WEBHOOK_URL:-http://localhost:5678}
    # Allowlist of URL prefixes for task callbacks, such as https://shop.example.com/
    AGENT_SWARM_CALLBACK_URLS: ${AGENT_SWARM_CALLBACK_URLS:-}
    AGENT_SWARM_CALLBACK_SECRET: ${AGENT_SWARM_CALLBACK_SECRET:-}
    # JSON with the allowlist and secret of individual API clients: see docs/reference/behaviour/callbacks.md.
    AGENT_SWARM_CALLBACK_CLIENTS: ${AGENT_SWARM_CALLBACK_CLIENTS:-}
    # n8n 3 needs this variable to load the package. n8n 2 loads the package by default.
    N8N_UNVERIFIED_PACKAGES_ENABLED: 'true'
    # Test executions run on workers. n8n 3 always does this, n8n 2 only with this variable.
    OFFLOAD_MANUAL_EXECUTIONS_TO_WORKERS: 'true'
    # n8n 3 deprecates this mode. In `external` mode, each n8n process would need a sidecar container to run Code nodes.
    N8N_RUNNERS_MODE: internal
    # Prefills the Agent Swarm credential and the two legacy credentials. n8n hides prefilled fields,
    # so remove this variable to connect to other servers.
    CREDENTIALS_OVERWRITE_DATA: >-
      {"agentSwarmApi": {"redisHost": "redis", "redisPassword": "${REDIS_PASSWORD}", "rabbitMqHosts": "rabbitmq",
      "rabbitMqUsername": "swarm", "rabbitMqPassword": "${RABBITMQ_PASSWORD}", "rabbitMqManagementUrl": "http://rabbitmq:15672"},
      "agentSwarmRabbitMqApi": {"hosts": "rabbitmq", "username": "swarm", "password": "${RABBITMQ_PASSWORD}",
      "managementUrl": "http://rabbitmq:15672"}, "agentSwarmRedisApi": {"host": "redis", "password": "${REDIS_PASSWORD}"}}
    # Connection settings for the agent-swarm CLI in this container.
    RABBITMQ_URL: amqp://swarm:${RABBITMQ_PASSWORD:?set it in .env}@rabbitmq:5672/
    RABBITMQ_MANAGEMENT_URL: http://rabbitmq:15672
    REDIS_URL: redis://:${REDIS_PASSWORD}@redis:6379
    # Reinstalls community packages that were added in the editor when a container is recreated.
    N8N_REINSTALL_MISSING_PACKAGES: 'true'
    # Set this to `none` once your workflows work: successful executions cause most of the growth of n8n's database.
    EXECUTIONS_DATA_SAVE_ON_SUCCESS: ${EXECUTIONS_DATA_SAVE_ON_SUCCESS:-all}
  healthcheck:
    test:
      - CMD
      - node
      - -e
      - "fetch('http://127.0.0.1:5678/healthz/readiness').then(({ ok }) => process.exit(ok ? 0 : 1))"
    interval: 10s
    timeout: 5s
    retries: 30
  depends_on: &servers
    postgres:
      condition: service_healthy
    rabbitmq:
      condition: service_healthy
    redis:
      condition: service_healthy

services:
  n8n:
    <<: *n8n
    # Only this service builds the image, because concurrent builds of one image can fail with "already exists".
    build:
      context: ../..
      dockerfile: examples/deploy/Dockerfile
      args:
        N8N_VERSION: ${N8N_VERSION}
    ports:
      - 127.0.0.1:5678:5678

  worker:
    <<: *n8n
    command: worker --concurrency=${WORKER_CONCURRENCY:-10}
    environment:
      <<: *environment
      # How long a stopping worker waits for running executions, in seconds. Interrupted tasks run again.
      N8N_GRACEFUL_SHUTDOWN_TIMEOUT: ${N8N_GRACEFUL_SHUTDOWN_TIMEOUT:-300}
    depends_on:
      <<: *servers
      # Wait for the main process, which migrates the database.
      n8n:
        condition: service_healthy

  # Serves the dashboard at http://localhost:8780, and POST /tasks/<queue> for the queues and clients in intake.json.
  swarm:
    image: n8n-agent-swarm:${N8N_VERSION}
    pull_policy: never
    restart: unless-stopped
    entrypoint: [agent-swarm, serve, --listen, '0.0.0.0:8780', --intake, /intake.json]
    environment:
      RABBITMQ_URL: amqp://swarm:${RABBITMQ_PASSWORD}@rabbitmq:5672/
      RABBITMQ_MANAGEMENT_URL: http://rabbitmq:15672
      REDIS_URL: redis://:${REDIS_PASSWORD}@redis:6379
      AGENT_SWARM_PASSWORD: ${PAGE_PASSWORD:?set it in .env}
      INTAKE_API_KEY: ${INTAKE_API_KEY:?set it in .env}
      N8N_EDITOR_BASE_URL: ${N8N_WEBHOOK_URL:-http://localhost:5678}
    volumes:
      - ./intake.json:/intake.json:ro
    ports:
      - 127.0.0.1:8780:8780
    depends_on:
      # The n8n service builds the image, and its triggers declare the queues when workflows are published.
      n8n:
        condition: service_healthy

  postgres:
    image: postgres:17
    restart: unless-stopped
    environment:
      POSTGRES_DB: n8n
      POSTGRES_USER: n8n
      POSTGRES_PASSWORD: ${POSTGRES_PASSWORD}
    volumes:
      - postgres:/var/lib/postgresql/data
    healthcheck:
      test: [CMD-SHELL, pg_isready -U n8n -d n8n]
      interval: 5s
      retries: 20

  rabbitmq:
    image: rabbitmq:${RABBITMQ_VERSION:-4.2}-management
    restart: unless-stopped
    # RabbitMQ names its data directory after the host, so the host name must be stable.
    hostname: rabbitmq
    environment:
      RABBITMQ_DEFAULT_USER: swarm
      RABBITMQ_DEFAULT_PASS: ${RABBITMQ_PASSWORD:?set it in .env}
      # Without the first setting, retries that become due during a RabbitMQ restart arrive three minutes late.
      # A consumer_timeout of 25 hours covers the longest Task Timeout. The server property tells triggers that value,
      # which they cannot read otherwise, so keep the two equal.
      RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS: >-
        -rabbit dead_letter_worker_publisher_confirm_timeout 5000
        -rabbit consumer_timeout 90000000
        -rabbit server_properties [{consumer_timeout,"90000000"}]
    ports:
      - 127.0.0.1:15672:15672
    volumes:
      - rabbitmq:/var/lib/rabbitmq
    healthcheck:
      test: [CMD, rabbitmq-diagnostics, -q, check_port_connectivity]
      interval: 10s
      timeout: 10s
      retries: 20

  redis:
    image: valkey/valkey:9
    restart: unless-stopped
    # Redis holds the task state, so enable persistence and disable eviction.
    command: >-
      valkey-server --appendonly yes --maxmemory ${REDIS_MAXMEMORY:-1gb} --maxmemory-policy noeviction
      --requirepass ${REDIS_PASSWORD}
    environment:
      # The password for valkey-cli in the health check.
      REDISCLI_AUTH: ${REDIS_PASSWORD}
    volumes:
      - redis:/data
    healthcheck:
      test: [CMD-SHELL, valkey-cli ping | grep -q PONG]
      interval: 5s
      retries: 20

volumes:
  postgres:
  rabbitmq:
  redis:
