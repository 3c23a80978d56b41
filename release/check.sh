#!/usr/bin/env bash
# Installs and starts the files in dist/ as their users would, in containers and in a temporary directory.
# dist/ must include this machine's platform, and Linux on another architecture needs QEMU.
#
#	release/check.sh VERSION IMAGE
set -euo pipefail
shopt -s failglob
version=${1:?} image=${2:?}
cd "$(dirname "$0")/../dist"
dist=$PWD work=$(mktemp -d) container=
cleanup() {
	rm -rf "$work"
	if [ -n "$container" ]; then
		docker logs --tail 40 "$container"
		docker rm --force --volumes "$container"
	fi
}
trap cleanup EXIT
rm -f .checked

# expect WHAT WANTED GOT
expect() { [ "$2" = "$3" ] || { echo "FAILED: $1 is '$3', not '$2'" >&2; exit 1; }; }

# serves NAME PROGRAM ARGUMENTS... runs a container, writes and reads a record with its gregor, and stops it.
serves() {
	local name="$1 for $arch" program=$2
	shift 2
	container=$(docker run --detach --platform "linux/$arch" --network none --hostname localhost "$@")
	gregor() { docker exec "$container" "$program" "$@"; }
	for _ in {1..120}; do
		expect "$name" running "$(docker inspect --format '{{.State.Status}}' "$container")"
		gregor health > /dev/null 2>&1 && break
		sleep 1
	done
	gregor health > /dev/null
	expect "the build of $name" "$version linux/$arch" \
		"$(gregor version --json | python3 -c 'import json, sys; print("{version} {platform}".format_map(json.load(sys.stdin)))')"
	gregor produce hello world
	expect "the record in $name" world "$(gregor consume hello)"
	docker stop "$container" > /dev/null
	expect "the exit status of $name" 0 "$(docker wait "$container")"
	docker rm --volumes "$container" > /dev/null
	container=
	echo "ok: $name"
}

sha256sum --check --quiet --strict SHA256SUMS
expect "the list of files without a checksum" SHA256SUMS "$(find . -type f | cut -c 3- | grep -vxFf <(cut -c 67- SHA256SUMS))"
echo "ok: SHA256SUMS"

expect "the chart's image" "\"$image:$version\"" "$(helm template kafka "gregor-$version.tgz" --kube-version 1.28.0 --set auth.existingSecret=users,auth.existingNodeSecret=nodes | sed -n 's/^ *image: //p' | sort -u)"
echo "ok: the chart names $image:$version"

for binary in gregor-linux-*64; do
	arch=${binary##*-}
	docker load --quiet --input "gregor-images-$arch.tar.gz"
	serves "the image" /gregor "$image:$version-$arch"
	serves "the drop-in image" gregor "$image-drop-in:$version-$arch"
	# A container has no systemd, so the service's command is run directly.
	# shellcheck disable=SC2016
	serves "the Debian package" gregor --volume "$dist:/dist:ro" debian:stable sh -ec '
		dpkg --install /dist/gregor_*_"$0".deb
		cmp /usr/bin/gregor "/dist/gregor-linux-$0"
		test "$(stat -c %U:%G:%a /etc/gregor/server.properties)" = root:gregor:640
		exec setpriv --reuid gregor --regid gregor --init-groups $(sed -n "s/^ExecStart=//p" /usr/lib/systemd/system/gregor.service)' "$arch"
done

cd "$work"
python3 -m venv venv
venv/bin/pip install --quiet --no-index --find-links "$dist/sdk" gregor-broker
venv/bin/python -c 'from gregor_broker import Broker
with Broker() as broker: broker.create_topic("hello", 1)'
echo "ok: the package for Python"

echo '{}' > package.json
npm install --loglevel error --offline --no-audit --save-optional "$dist"/sdk/*.tgz
node --input-type=module --eval 'import { start } from "gregor-broker";
const broker = await start(); await broker.createTopic("hello"); await broker.stop();'
echo "ok: the package for Node.js"

echo 'class Check { public static void main(String[] args) { io.github.gregorbroker.Broker.start().close(); } }' > Check.java
java -cp "$dist/sdk/*" Check.java
echo "ok: the package for Java"

# draft.sh uploads only the files that have passed.
echo "$image:$version" | cat - "$dist/SHA256SUMS" > "$dist/.checked"
