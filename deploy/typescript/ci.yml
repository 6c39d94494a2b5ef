# Checks the service with the onebox that package.json pins, and builds its image.
name: CI

on:
  push:
    branches: [main, master]
  pull_request:

permissions:
  contents: read

jobs:
  check:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      # A pin to git compiles onebox, unless this folder has that commit already.
      - uses: actions/cache@v5
        with:
          path: ~/onebox
          key: onebox-${{ hashFiles('package.json') }}
          restore-keys: onebox-
      - name: Install onebox
        run: |
          sh deploy/install-onebox "$HOME/onebox"
          echo "$HOME/onebox/bin" >>"$GITHUB_PATH"
      - run: onebox check
      - run: onebox simulate

  image:
    if: github.event_name == 'push'
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v5
      - run: docker build --file deploy/Containerfile --tag starter .
