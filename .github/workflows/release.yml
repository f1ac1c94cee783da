name: Release

# CONTRIBUTING.md has the steps before the tag.
on:
  push:
    tags: ['v*']

permissions:
  contents: read

jobs:
  test:
    uses: ./.github/workflows/ci.yml

  # Runs the build tools, so it has no token that can write.
  build:
    name: Build the packed file
    needs: test
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    env:
      PAGE: ${{ github.server_url }}/${{ github.repository }}
      TAG: ${{ github.ref_name }}
    steps:
      - uses: actions/checkout@34e114876b0b11c390a56381ad16ebd13914f8d5 # v4.3.1
        with:
          persist-credentials: false
      - uses: actions/setup-node@49933ea5288caeca8642d1e84afbd3f7d6820020 # v4.4.0
        with:
          node-version: 24
      - name: The tag names the version of the package
        run: test "$TAG" = "v$(node -p "require('./package.json').version")"
      - run: npm ci --ignore-scripts
      - name: No package that it needs at run time has a known weakness
        run: npm audit --omit=dev
      # The help links in the editor begin with it. npm shows these addresses, checks the provenance with them, and
      # resolves the links of the README.
      - name: Enter the addresses of this repository in package.json
        run: >-
          npm pkg set repository.type=git "repository.url=git+$PAGE.git"
          "homepage=$PAGE#readme" "bugs.url=$PAGE/issues"
      - run: npm run package
      # People install this file by its address, without a build.
      - name: Write the release notes
        env:
          HOW: import('./scripts/setup/howToInstall.mjs').then((how) => console.log(how.howToInstall(process.argv[1])))
        run: node -e "$HOW" "$PAGE/releases/download/$TAG/$(ls n8n-nodes-agent-swarm-*.tgz)" > how-to-install.md
      - uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
        with:
          name: package
          path: |
            n8n-nodes-agent-swarm-*.tgz
            how-to-install.md
          if-no-files-found: error

  # The jobs that can write check nothing out and install nothing.
  release:
    name: Attach the packed file to the release
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      # Creates the release.
      contents: write
    steps:
      - uses: actions/download-artifact@d3f86a106a0bac45b974a628896c90dbdf5c8093 # v4.3.0
        with:
          name: package
      - name: Create the release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
          TAG: ${{ github.ref_name }}
        run: gh release create "$TAG" ./n8n-nodes-agent-swarm-*.tgz --verify-tag --title "$TAG" --notes-file how-to-install.md

  publish:
    name: Publish the same file on npm
    needs: release
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    environment: npm
    permissions:
      # Signs where and from what the package was built: npm shows it as its provenance.
      id-token: write
    steps:
      - uses: actions/setup-node@49933ea5288caeca8642d1e84afbd3f7d6820020 # v4.4.0
        with:
          node-version: 24
      - uses: actions/download-artifact@d3f86a106a0bac45b974a628896c90dbdf5c8093 # v4.3.0
        with:
          name: package
      - name: Publish
        env:
          NPM_TOKEN: ${{ secrets.NPM_TOKEN }}
        run: |
          npm config set "$(npm config get registry | sed 's/^https://'):_authToken" "$NPM_TOKEN"
          npm publish --ignore-scripts --provenance --access public ./n8n-nodes-agent-swarm-*.tgz
