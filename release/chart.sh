#!/bin/sh
# Packs the Helm chart into dist/, with the release's image as its default.
#
#	release/chart.sh VERSION IMAGE
set -eu
version=${1:?} image=${2:?}
cd "$(dirname "$0")/.."
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

cp -R charts/gregor "$work"
sed "s|gregor/image: .*|gregor/image: $image|" charts/gregor/Chart.yaml > "$work/gregor/Chart.yaml"
helm package "$work/gregor" --destination dist --version "$version" --app-version "$version"
cd dist
sha256sum "gregor-$version.tgz" >> SHA256SUMS
