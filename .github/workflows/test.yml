# SPDX-License-Identifier: Apache-2.0
# `make test` on the systems that .ci/run does not cover. The images are bare, so this also tests
# scripts/setup.
name: test

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  test:
    name: ${{ matrix.image }} on ${{ matrix.runner }}
    strategy:
      fail-fast: false
      matrix:
        include:
          - { image: "ubuntu:24.04", runner: ubuntu-24.04 }
          - { image: "ubuntu:24.04", runner: ubuntu-24.04-arm }
          - { image: "fedora:latest", runner: ubuntu-24.04 }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 45
    container:
      image: ${{ matrix.image }}
      # The tests need a parent that reaps killed nodes, and IPv6 on the loopback interface.
      options: --init --sysctl net.ipv6.conf.all.disable_ipv6=0
    steps:
      - name: Install make
        run: |
          if command -v dnf; then
            dnf install -y make
          else
            apt-get update
            apt-get install -y make
          fi
      - uses: actions/checkout@v4
      - run: make test
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: logs-${{ strategy.job-index }}
          path: |
            build/log
            build/deps/log
