# Every stage of .ci/run in full, with the tests in shards, and the README's commands on three systems.
name: tests

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 3 * * 0"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  portable:
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-latest, windows-latest, macos-latest]
        python: ["3.11", "3.15"]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 90
    env:
      UV_CONSTRAINT: .ci/requirements.lock
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-python@v6
        with:
          python-version: ${{ matrix.python }}
      - run: python run.py demo
      - run: python run.py test

  # The stage `changes` is left out, because the shards have every test.
  stages:
    strategy:
      fail-fast: false
      matrix:
        job:
          - tests --shard 1/8
          - tests --shard 2/8
          - tests --shard 3/8
          - tests --shard 4/8
          - tests --shard 5/8
          - tests --shard 6/8
          - tests --shard 7/8
          - tests --shard 8/8
          - quick
          - static
          - website
          - commands
          - pythons
          - platforms
          - tab
          - labs
          - contributor
          - sweeps
    runs-on: ubuntu-latest
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0 # the package's version counts the commits
      - uses: mamba-org/setup-micromamba@v2
      - if: matrix.job == 'platforms'
        run: sudo apt-get update && sudo apt-get install -y --no-install-recommends wine wine64 wine64-preloader binutils-mingw-w64-x86-64
      - run: .ci/run --all system ${{ matrix.job }}
