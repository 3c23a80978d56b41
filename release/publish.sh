#!/usr/bin/env bash
# Makes a draft public: pushes its images, publishes it, and then moves the tag latest. It builds
# nothing, and can be repeated after a failure. It needs docker, gh, and these variables:
#
#	REGISTRY_USER      the credentials for the image's registry
#	REGISTRY_PASSWORD
#	GH_TOKEN           a token that may edit releases
#
#	release/publish.sh 1.2.3 registry.example.com/team/gregor
set -euo pipefail
version=${1:?this commit has no tag such as v1.2.3} image=${2:?}
: "${REGISTRY_USER:?}" "${REGISTRY_PASSWORD:?}" "${GH_TOKEN:?}"
[[ $image =~ ^[^/]+[.:][^/]+/ ]] || { echo "$image does not begin with a registry, such as docker.io/" >&2; exit 1; }
cd "$(dirname "$0")/.."
files=$(mktemp -d)
trap 'rm -rf "$files"' EXIT
names=("$image" "$image-drop-in") tags=()

gh release download "v$version" --dir "$files"
(cd "$files" && sha256sum --check --quiet --strict SHA256SUMS >&2)
for archive in "$files"/gregor-images-*.tar.gz; do
	tag=$version-$(basename "${archive##*-}" .tar.gz)
	docker load --quiet --input "$archive"
	docker image inspect "${names[@]/%/:$tag}" > /dev/null
	tags+=("$tag")
done

# Neither a pre-release nor a patch for an older version becomes the latest.
published=$(gh release list --exclude-drafts --limit 1000 --json tagName --jq '.[].tagName')
highest=$(printf '%s\n' "$published" "v$version" | sed -n '/^v[0-9.]*$/p' | sort -V | tail -n 1)
if [ "$highest" = "v$version" ]; then latest=true; else latest=false; fi

# tag_all TAG gives each image one tag for all its architectures.
tag_all() {
	for name in "${names[@]}"; do
		docker manifest rm "$name:$1" 2> /dev/null || true # a failed push leaves its list behind
		docker manifest create "$name:$1" "${tags[@]/#/$name:}"
		docker manifest push --purge "$name:$1"
	done
}
printf '%s' "$REGISTRY_PASSWORD" | docker login --username "$REGISTRY_USER" --password-stdin "${image%%/*}"
for name in "${names[@]}"; do
	for tag in "${tags[@]}"; do docker push --quiet "$name:$tag"; done
done
tag_all "$version"
gh release edit "v$version" --draft=false --latest="$latest"
if $latest; then tag_all latest; fi
