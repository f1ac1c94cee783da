# The Agent Swarm image: the package with its dependencies, the CLI, and the scripts of this folder. It contains no n8n.
FROM --platform=$BUILDPLATFORM node:26-alpine AS pack
WORKDIR /clone
COPY package.json package-lock.json .npmrc ./
RUN npm ci --ignore-scripts
COPY . .
RUN npm run package
# A global installation keeps the dependencies inside the package's folder, apart from other community packages.
RUN npm install --ignore-scripts --global --prefix /opt/agent-swarm --legacy-peer-deps ./n8n-nodes-agent-swarm-*.tgz
RUN cp -RL node_modules/yaml /opt/agent-swarm/lib/node_modules/ && cp -R compose /opt/agent-swarm/lib/
RUN chmod -R a+rX /opt/agent-swarm

# The package has no native code and this stage runs no command, so other architectures build without emulation.
FROM node:26-alpine
COPY --from=pack /opt/agent-swarm /opt/agent-swarm
ENV PATH=/opt/agent-swarm/bin:$PATH
USER node
CMD ["agent-swarm", "--help"]
