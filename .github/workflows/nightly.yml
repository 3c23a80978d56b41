name: Nightly
on:
  schedule:
    - cron: "17 3 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  make:
    name: make ${{ matrix.target }}
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    strategy:
      fail-fast: false
      matrix:
        target: [race, test-long, test-repeat, fuzz, explore, simulate, compat, days, connect, twin, vulncheck, release]
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # upgrade tests build earlier versions, and the version comes from a tag
          persist-credentials: false
      - uses: actions/setup-go@v7
        with:
          go-version: "1.26"
          check-latest: true
      - uses: actions/setup-java@v5
        if: contains(fromJSON('["compat", "days", "connect", "twin", "release"]'), matrix.target)
        with:
          distribution: temurin
          java-version: "17"
      - uses: actions/setup-python@v7
        if: matrix.target == 'release'
        with:
          python-version: "3.11"
      - uses: actions/setup-node@v7
        if: matrix.target == 'release'
        with:
          node-version: "20"
      - uses: docker/setup-qemu-action@v4 # to start what is built for arm64
        if: matrix.target == 'release'
      - name: Install SeaweedFS
        if: matrix.target == 'compat'
        run: |
          "$CONDA/bin/conda" create --yes --prefix "$RUNNER_TEMP/seaweedfs" --override-channels --channel conda-forge seaweedfs
          echo "WEED=$RUNNER_TEMP/seaweedfs/bin/weed" >> "$GITHUB_ENV"
      - run: make ${{ matrix.target }}
      - name: Keep the logs of the nodes and the workers
        if: failure() && (matrix.target == 'days' || matrix.target == 'connect')
        uses: actions/upload-artifact@v7
        with:
          name: ${{ matrix.target }}-logs
          path: |
            /tmp/gregor-failover-*/cluster*/*.log
            /tmp/gregor-failover-*/cluster*/*/*.log
