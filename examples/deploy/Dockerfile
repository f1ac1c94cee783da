# An n8n image with the package installed, built from this checkout.
ARG N8N_VERSION=2.40.7

FROM node:26-alpine AS pack
WORKDIR /clone
COPY package.json package-lock.json .npmrc ./
RUN npm ci --ignore-scripts
COPY . .
RUN npm run package
RUN npm install --ignore-scripts --prefix /nodes --legacy-peer-deps ./n8n-nodes-agent-swarm-*.tgz

FROM n8nio/n8n:${N8N_VERSION}
COPY --from=pack --chown=node:node /nodes /home/node/.n8n/nodes
# n8n 3 needs this variable to load the package. n8n 2 loads the package by default.
ENV N8N_UNVERIFIED_PACKAGES_ENABLED=true
# Put the CLI on the PATH, for commands such as `docker compose exec n8n agent-swarm doctor`.
ENV PATH=$PATH:/home/node/.n8n/nodes/node_modules/.bin
