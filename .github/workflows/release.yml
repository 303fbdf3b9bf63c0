# conf/README.md says how to make a release.
name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  test:
    uses: ./.github/workflows/test.yml

  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: rustup default 1.100
      - run: sudo apt-get update && sudo apt-get install --yes gcc-mingw-w64-x86-64-win32
      - run: conf/release --tag "$GITHUB_REF_NAME"
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: download
          path: target/download
          if-no-files-found: error
          overwrite: true

  smoke-test:
    needs: build
    strategy:
      fail-fast: false
      matrix:
        include:
          - { platform: x86_64-linux, runner: ubuntu-24.04 }
          - { platform: aarch64-linux, runner: ubuntu-24.04-arm }
          - { platform: aarch64-macos, runner: macos-15 }
          - { platform: x86_64-windows, runner: windows-2025 }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
          sparse-checkout: conf
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: download
          path: download
      - run: python3 conf/smoke-test download/nacre-*-${{ matrix.platform }}.*
        shell: bash

  publish:
    needs: [test, smoke-test]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    # Two tags that are published at once could both take themselves for the highest version.
    concurrency: publish
    permissions:
      contents: write
      packages: write
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: download
          path: download
      - run: sudo apt-get update && sudo apt-get install --yes qemu-user-static
      - run: sudo --preserve-env conf/publish --tag "$GITHUB_REF_NAME" --registry ghcr.io download
        env:
          GH_TOKEN: ${{ github.token }}
