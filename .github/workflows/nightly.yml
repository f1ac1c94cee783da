name: Nightly

# Runs the whole suite, and looks for the faults that fixed seeds and fast servers hide. A failed model prints the seed
# and path that reproduce it: turn that case into a named test. This workflow has never been run on GitHub.
on:
  workflow_dispatch:
  schedule:
    - cron: '41 2 * * *'

permissions:
  contents: read

jobs:
  all:
    uses: ./.github/workflows/ci.yml
    with:
      all: true

  search:
    name: ${{ matrix.name }}
    runs-on: ubuntu-24.04
    container: node:26-bookworm
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        include:
          - name: Added latency
            command: AGENT_SWARM_LATENCY_MS=12 npm run test:integration
          - name: New seeds
            command: MODEL_RUNS=2000 npm run test:integration -- test/model metering/ledger monitoring/alerts queues/clusters
          - name: New seeds for unit tests
            command: MODEL_RUNS=2000 npm run test:unit
    steps:
      - uses: actions/checkout@34e114876b0b11c390a56381ad16ebd13914f8d5 # v4.3.1
        with:
          persist-credentials: false
      - run: sh .github/install-micromamba.sh
      - run: ${{ matrix.command }} </dev/null
