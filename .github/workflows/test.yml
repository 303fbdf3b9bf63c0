name: test

on:
  push:
    branches: ["**"]
  # release.yml runs this for a tag.
  workflow_call:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: rustup default 1.100
      # Only root can give each test a network of its own.
      - run: sudo --preserve-env env HOME="$HOME" PATH="$PATH" .ci/run
