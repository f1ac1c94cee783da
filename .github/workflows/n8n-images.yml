name: n8n images

# Runs the pack in n8n's own Docker images: tasks, retries, test executions on workers, and the chat model.
# It has not run yet. Until it has, it does not keep a release from being published.
on:
  workflow_dispatch:
  schedule:
    # Mondays, because `latest` moves: a new n8n is tested before most people install it.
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
        # The oldest version that the pack supports, the one that all other tests use, a fixed n8n 3, and the newest.
        n8n: ['2.0.0', '2.40.7', '3.4.1', latest]
    env:
      AGENT_SWARM_N8N_IMAGE: n8n-agent-swarm:${{ matrix.n8n }}
    steps:
      - uses: actions/checkout@34e114876b0b11c390a56381ad16ebd13914f8d5 # v4.3.1
        with:
          persist-credentials: false
      - uses: actions/setup-node@49933ea5288caeca8642d1e84afbd3f7d6820020 # v4.4.0
        with:
          node-version: 24
      - name: Add the packed file to n8n's image
        run: >-
          docker build --file examples/deploy/Dockerfile
          --build-arg N8N_VERSION=${{ matrix.n8n }} --tag "$AGENT_SWARM_N8N_IMAGE" .
      - name: Show the version of n8n
        run: docker run --rm "$AGENT_SWARM_N8N_IMAGE" --version
      - run: npm run test:matrix -- n8n-image
