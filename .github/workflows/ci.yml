name: CI

on:
  push:
    branches: [main]
  pull_request:
  # The release runs the same tests.
  workflow_call:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}-${{ github.event_name }}
  cancel-in-progress: true

jobs:
  test:
    runs-on: ubuntu-24.04
    # From Debian's packages the tests take RabbitMQ, Redis, PostgreSQL and a browser by themselves.
    container: node:24-bookworm
    timeout-minutes: 120
    env:
      AGENT_SWARM_CACHE: /opt/agent-swarm
    steps:
      - uses: actions/checkout@v4
      - uses: actions/cache@v4
        with:
          path: /opt/agent-swarm
          key: n8n-${{ hashFiles('scripts/setup/n8n*', 'scripts/setup/sqlite.mjs', 'scripts/setup/node24.mjs') }}
      - run: bash .ci/run
