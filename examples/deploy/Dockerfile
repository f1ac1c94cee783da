# n8n with this pack in it, built from the clone that this file lies in.
ARG N8N_VERSION=2.40.7

FROM node:24-alpine AS pack
WORKDIR /clone
COPY package.json package-lock.json .npmrc ./
RUN npm ci --ignore-scripts
COPY . .
RUN npm run package
RUN npm install --ignore-scripts --prefix /nodes --legacy-peer-deps ./n8n-nodes-agent-swarm-*.tgz

FROM n8nio/n8n:${N8N_VERSION}
COPY --from=pack --chown=node:node /nodes /home/node/.n8n/nodes
# n8n 3 loads this pack only with it. n8n 2 does so by default.
ENV N8N_UNVERIFIED_PACKAGES_ENABLED=true
# So that `docker compose exec n8n agent-swarm doctor` finds it.
ENV PATH=$PATH:/home/node/.n8n/nodes/node_modules/.bin
