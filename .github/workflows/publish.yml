# Run this on a release's tag when you have checked its draft: gh workflow run publish.yml --ref v1.2.3
# The repository needs the variable IMAGE and the secrets REGISTRY_USER and REGISTRY_PASSWORD.
name: Publish
on:
  workflow_dispatch:
  release:
    types: [published] # a draft that was published by hand needs its images too
permissions:
  contents: write
concurrency: publish
jobs:
  publish:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: make publish VERSION="${GITHUB_REF_NAME#v}"
        env:
          IMAGE: ${{ vars.IMAGE }}
          REGISTRY_USER: ${{ secrets.REGISTRY_USER }}
          REGISTRY_PASSWORD: ${{ secrets.REGISTRY_PASSWORD }}
          GH_TOKEN: ${{ github.token }}
