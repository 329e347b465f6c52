# The stages of .ci/run for each change, all tests once a week, and the README's commands on three systems.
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

  # The stage `platforms` is left out, because the job above uses the real systems.
  stages:
    strategy:
      fail-fast: false
      matrix:
        stages: [quick tests slow, commands pythons website, labs]
    runs-on: ubuntu-latest
    timeout-minutes: 360
    env:
      SCOPE: ${{ contains(fromJSON('["schedule", "workflow_dispatch"]'), github.event_name) && '--all' || '' }}
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0 # the package's version counts the commits
      - uses: mamba-org/setup-micromamba@v2
      - run: .ci/run $SCOPE system ${{ matrix.stages }}
