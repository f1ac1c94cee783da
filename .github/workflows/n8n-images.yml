name: n8n images

# Tests the package in n8n's official Docker images: tasks, retries, manual executions on workers, and the chat model.
# It also tries RabbitMQ 4.4, which the other tests cannot install.
# This workflow has never been run, so release.yml does not depend on it.
on:
  workflow_dispatch:
  schedule:
    # Every Monday, so that a new `latest` n8n is tested before most users install it.
    - cron: '17 5 * * 1'

permissions:
  contents: read

jobs:
  n8n:
    name: n8n ${{ matrix.n8n }}
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    strategy:
      fail-fast: false
      matrix:
        # The version that the other tests use, a pinned n8n 3, and the newest release.
        n8n: ['2.40.7', '3.4.1', latest]
    env:
      AGENT_SWARM_N8N_IMAGE: n8n-agent-swarm:${{ matrix.n8n }}
    steps:
      - uses: actions/checkout@34e114876b0b11c390a56381ad16ebd13914f8d5 # v4.3.1
        with:
          persist-credentials: false
      - uses: actions/setup-node@49933ea5288caeca8642d1e84afbd3f7d6820020 # v4.4.0
        with:
          node-version: 26
      - name: Build an n8n image with the package
        run: >-
          docker build --file examples/deploy/Dockerfile
          --build-arg N8N_VERSION=${{ matrix.n8n }} --tag "$AGENT_SWARM_N8N_IMAGE" .
      - name: Show the n8n version
        run: docker run --rm "$AGENT_SWARM_N8N_IMAGE" --version
      - run: npm run test:matrix -- n8n-image

  compose:
    name: Add Agent Swarm to a Compose project, ${{ matrix.name }}
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    strategy:
      fail-fast: false
      matrix:
        include:
          - name: default RabbitMQ
          - name: RabbitMQ 4.4 on a new volume
            rabbitmq: '4.4'
          - name: RabbitMQ 4.4 on an existing volume
            upgrade: '4.4'
    env:
      AGENT_SWARM_RABBITMQ_VERSION: ${{ matrix.rabbitmq }}
    steps:
      - uses: actions/checkout@34e114876b0b11c390a56381ad16ebd13914f8d5 # v4.3.1
        with:
          persist-credentials: false
      - name: Add it, update n8n, and remove it
        run: sh .github/try-compose.sh compose/add-agent-swarm.sh latest ${{ matrix.upgrade }}

  rabbitmq:
    name: The engine on RabbitMQ 4.4
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    env:
      AGENT_SWARM_RABBITMQ_IMAGE: rabbitmq:4.4
    steps:
      - uses: actions/checkout@34e114876b0b11c390a56381ad16ebd13914f8d5 # v4.3.1
        with:
          persist-credentials: false
      - uses: actions/setup-node@49933ea5288caeca8642d1e84afbd3f7d6820020 # v4.4.0
        with:
          node-version: 26
      - run: docker pull "$AGENT_SWARM_RABBITMQ_IMAGE"
      - run: npm run test:integration -- integration/guarantees integration/base/rabbitmq integration/engine </dev/null
