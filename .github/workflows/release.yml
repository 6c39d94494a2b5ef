# Builds the files of a release on each platform. A tag such as v1.2.3 also drafts the release.
name: Release

on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  build:
    strategy:
      fail-fast: false
      matrix:
        include:
          - {platform: linux-x64, runner: ubuntu-24.04}
          - {platform: linux-arm64, runner: ubuntu-24.04-arm}
          - {platform: darwin-x64, runner: macos-15-intel}
          - {platform: darwin-arm64, runner: macos-15}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v5
      - name: Compare the tag with the version in Cargo.toml
        if: github.ref_type == 'tag'
        run: grep -Fx "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - uses: mamba-org/setup-micromamba@v3
        if: runner.os == 'Linux'
      - name: Install the compilers
        run: |
          rust=$(sed -n 's/^rust-version = "\(.*\)"/\1/p' Cargo.toml)
          rustup toolchain install "$rust" --profile minimal
          rustup default "$rust"
          deploy/install-dist-tools
      - run: cargo xtask dist
      - name: Serve a new project from the npm packages
        working-directory: ${{ runner.temp }}
        run: |
          npm install --global "$GITHUB_WORKSPACE"/target/dist/onebox-*.npm.tgz
          onebox new lockers --language typescript
          cd lockers
          onebox check
          onebox serve --dev &
          curl --fail --retry 7 --retry-all-errors 127.0.0.1:8080/v1/items --json '{"name": "Apple"}'
          kill $!
          wait $!
      - uses: actions/upload-artifact@v7
        with:
          name: ${{ matrix.platform }}
          path: target/dist/onebox-*
          if-no-files-found: error

  draft:
    if: github.ref_type == 'tag'
    needs: build
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          path: built
      # The main npm package of each platform has the same name and content.
      - name: Draft the release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          for platform in built/*; do cp "$platform"/* .; done
          sha256sum onebox-* >SHA256SUMS
          gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes "See CHANGELOG.md." \
            onebox-* SHA256SUMS
