# A tag such as v1.2.3 builds and starts all files of a release, and uploads them as a draft. publish.yml makes them public.
# The repository needs the variable IMAGE.
name: Release
on:
  push:
    tags: ["v[0-9]*"]
permissions:
  contents: read
jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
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
        with:
          python-version: "3.11"
      - uses: actions/setup-node@v7
        with:
          node-version: "20"
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: "17"
      - run: make ci
  draft:
    needs: test
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # upgrade tests build earlier versions, and the version comes from a tag
          persist-credentials: false
      - uses: actions/setup-go@v7
        with:
          go-version: "1.26"
          check-latest: true
          cache: false
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: "17"
      - uses: actions/setup-python@v7
        with:
          python-version: "3.11"
      - uses: actions/setup-node@v7
        with:
          node-version: "20"
      - uses: docker/setup-qemu-action@v4 # to start what is built for arm64
      - run: make release VERSION="${GITHUB_REF_NAME#v}" IMAGE="${IMAGE:?}" # a commit can have several tags
        env:
          IMAGE: ${{ vars.IMAGE }}
          DEB_MAINTAINER: ${{ vars.DEB_MAINTAINER }}
      - run: make draft VERSION="${GITHUB_REF_NAME#v}"
        env:
          IMAGE: ${{ vars.IMAGE }}
          GH_TOKEN: ${{ github.token }}
