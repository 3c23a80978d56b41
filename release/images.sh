#!/usr/bin/env bash
# Builds both images for the architecture of each Linux binary in dist/, and saves them there. They
# travel with the draft, so that publish.sh pushes the very images that were checked.
#
#	release/images.sh VERSION IMAGE
set -euo pipefail
shopt -s failglob
version=${1:?} image=${2:?}
cd "$(dirname "$0")/.."
go=$(go env GOVERSION)
# An attestation would make each image a list, which `docker manifest` cannot join with others.
export DOCKER_BUILDKIT=1 BUILDX_NO_DEFAULT_ATTESTATIONS=1

for binary in dist/gregor-linux-*64; do
	arch=${binary##*-}
	build=(docker build --platform "linux/$arch" --build-arg "VERSION=$version" --build-arg "GO_VERSION=${go#go}")
	"${build[@]}" --tag "$image:$version-$arch" .
	"${build[@]}" --tag "$image-drop-in:$version-$arch" --file release/image/Dockerfile .
	docker save "$image:$version-$arch" "$image-drop-in:$version-$arch" | gzip > "dist/gregor-images-$arch.tar.gz"
done
cd dist
sha256sum gregor-images-*.tar.gz >> SHA256SUMS
