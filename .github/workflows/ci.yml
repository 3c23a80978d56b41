name: CI
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
jobs:
  make:
    name: make ${{ matrix.target }}
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        target: [ci, portable, chart, docs, release]
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # upgrade tests build earlier versions, and the version comes from a tag
          persist-credentials: false
      - uses: actions/setup-go@v7
        with:
          go-version: "1.26"
          check-latest: true
      - uses: actions/setup-python@v7
        if: matrix.target == 'ci' || matrix.target == 'release'
        with:
          python-version: "3.11"
      - uses: actions/setup-node@v7
        if: matrix.target == 'ci' || matrix.target == 'docs' || matrix.target == 'release'
        with:
          node-version: "20"
      - uses: actions/setup-java@v5
        if: matrix.target == 'ci' || matrix.target == 'release'
        with:
          distribution: temurin
          java-version: "17"
      - run: make ${{ matrix.target }}
        env:
          PLATFORMS: linux/amd64 # the nightly run rehearses the release for all platforms
  arm:
    name: make ${{ matrix.target }} on Arm
    runs-on: ubuntu-24.04-arm # an emulator would not show Arm's memory order
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        target: [test, race-short]
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-go@v7
        with:
          go-version: "1.26"
          check-latest: true
      - run: make ${{ matrix.target }}
  macos:
    name: make test on macOS
    runs-on: macos-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-go@v7
        with:
          go-version: stable
      - run: make test
  windows:
    name: the test broker on Windows
    runs-on: windows-latest
    timeout-minutes: 30
    steps:
      - run: git config --global core.autocrlf false # a test compares the manual's examples with the code
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-go@v7
        with:
          go-version: stable
      - run: go test ./brokertest ./internal/defaultport
