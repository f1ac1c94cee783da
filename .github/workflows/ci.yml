name: CI

on:
  push:
    branches: [main]
  pull_request:
  # Called by nightly.yml and release.yml.
  workflow_call:
    inputs:
      all:
        description: Run the whole suite instead of the gate
        type: boolean

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}-${{ github.event_name }}
  cancel-in-progress: true

jobs:
  test:
    runs-on: ubuntu-24.04
    # A Debian image, because the test set-up unpacks RabbitMQ, Redis, PostgreSQL and Chromium from Debian packages.
    container: node:26-bookworm
    timeout-minutes: 120
    env:
      AGENT_SWARM_CACHE: /opt/agent-swarm
    steps:
      - uses: actions/checkout@34e114876b0b11c390a56381ad16ebd13914f8d5 # v4.3.1
        with:
          persist-credentials: false
      - uses: actions/cache@0057852bfaa89a56745cba8c7296529d2fc39830 # v4.3.0
        with:
          path: /opt/agent-swarm
          key: n8n-${{ hashFiles('scripts/setup/n8n*', 'scripts/setup/sqlite.mjs', 'scripts/setup/node24.mjs') }}
      - run: sh .github/install-micromamba.sh
      - if: ${{ !inputs.all }}
        run: bash .ci/run
      - if: inputs.all
        run: npm test -- --all </dev/null
      - if: failure()
        uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
        with:
          name: test-results
          path: test-results
          overwrite: true
