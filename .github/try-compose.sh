#!/bin/sh
# Adds Agent Swarm to a new Compose project on a real Docker engine, checks that it works, and removes it.
# Usage, in the root of the clone: try-compose.sh <add-agent-swarm.sh> <n8n version> [<RabbitMQ series to upgrade to>]
set -eux
script=$(realpath "$1")
project=$(mktemp -d)
sed "s|n8nio/n8n$|&:$2|" test/support/compose/projects/single.yaml >"$project/compose.yaml"
cd "$project"
trap '[ $? = 0 ] || docker compose logs --tail 100' EXIT

retry() { timeout 180 sh -c "until $1; do sleep 5; done"; }

# Recreates all containers, as an update of n8n does.
expect_nodes_after_restart() {
  docker compose down
  docker compose up --detach
  retry 'docker compose exec -T n8n grep -q agentSwarmTrigger /home/node/.cache/n8n/public/types/nodes.json'
}

sh "$script"
docker compose up --detach
docker compose pull n8n
expect_nodes_after_restart
retry 'docker compose exec -T agent-swarm agent-swarm doctor'
retry 'curl --fail http://127.0.0.1:8780/healthz'

# Upgrades the existing volume as docs/install.md describes.
if [ -n "${3:-}" ]; then
  docker compose exec -T agent-swarm-rabbitmq rabbitmqctl enable_feature_flag all
  export AGENT_SWARM_RABBITMQ_VERSION="$3"
  docker compose up --detach
  retry 'docker compose exec -T agent-swarm agent-swarm doctor'
  docker compose exec -T agent-swarm-rabbitmq rabbitmqctl enable_feature_flag all
  docker compose exec -T agent-swarm-rabbitmq rabbitmqctl version | grep "^$3"
fi

# If the installer fails, n8n must start with the package that it has.
echo 'services: { agent-swarm-install: { entrypoint: ["false"] } }' >failing.yaml
export COMPOSE_FILE=compose.yaml:compose.agent-swarm.yaml:failing.yaml
expect_nodes_after_restart
unset COMPOSE_FILE

sh "$script" --remove
docker compose up --detach --remove-orphans
retry 'curl --fail http://127.0.0.1:5678/healthz'
docker compose exec -T n8n test ! -e /home/node/.n8n/nodes/node_modules/n8n-nodes-agent-swarm
