#!/usr/bin/env bash
# Brings up a compose file as people have it, and the project's own with one broker and with three.
set -euo pipefail
cd "$(dirname "$0")"
repo=$1

await() { # await SECONDS COMMAND...
	local end=$((SECONDS + $1))
	shift
	until "$@" > /dev/null 2>&1; do
		[ "$SECONDS" -lt "$end" ] || { echo "not in time: $*" >&2; "$@"; return 1; }
		sleep 0.2
	done
}

export COMPOSE_PROJECT_NAME=gregorcheck
people() { docker-compose -f cp-kafka.yml "$@"; }
trap 'people down -v > /dev/null 2>&1' EXIT
people up -d
healthy() { [ "$(docker inspect -f '{{.State.Health.Status}}' gregorcheck_kafka_1)" = healthy ]; }
await 60 healthy
has_topic() { people exec -T kafka kafka-topics --bootstrap-server kafka:9092 --describe --topic orders | grep -q 'PartitionCount: 3'; }
await 60 has_topic
people down -v

single() { docker-compose -f "$repo/release/docker-compose.single.yml" "$@"; }
trap 'single down -v > /dev/null 2>&1' EXIT
single up -d
await 60 healthy
[[ $("$GREGOR_BIN" kafka-topics --bootstrap-server localhost:9092 --describe --topic orders) == *'PartitionCount: 3'* ]]
"$GREGOR_BIN" produce orders from-the-host
[ "$(curl -fsS localhost:8081/subjects)" = '[]' ]
single down
single up -d
await 60 healthy
beside() { docker run --rm --network gregorcheck_default gregor-drop-in "$@"; }
[ "$(beside consume orders -b kafka:19092)" = from-the-host ]
[ "$(beside wget -qO- http://kafka:8081/subjects)" = '[]' ]
single down -v

own() { docker-compose -f "$repo/docker-compose.yml" "$@"; }
trap 'own down -v > /dev/null 2>&1' EXIT
# The file builds the images; here they are at hand.
for n in 1 2 3; do docker tag gregor "gregorcheck_gregor-$n"; done
own up -d --no-build
created() { own exec -T gregor-1 /gregor kafka-topics --bootstrap-server gregor-2:19092 --create --if-not-exists --topic orders --partitions 3; }
await 90 created
in_sync() { own exec -T gregor-1 /gregor kafka-topics --bootstrap-server gregor-3:19092 --describe --topic orders | grep -qE 'Isr: [0-9],[0-9],[0-9]'; }
await 60 in_sync
"$GREGOR_BIN" produce orders from-the-host -b 127.0.0.1:9192
[ "$(own port gregor-1 9092)" = 127.0.0.1:9092 ]

# The secured file has no passwords of its own.
secured() { env "$@" docker-compose -f "$repo/docker-compose.yml" -f "$repo/release/docker-compose.secured.yml" config 2>&1; }
[[ $(secured ADMIN_PASSWORD=one NODE_PASSWORD=two) == *'user_admin="one"'* ]]
[[ $(secured ADMIN_PASSWORD= NODE_PASSWORD=two) == *'password of admin'* ]]
[[ $(secured ADMIN_PASSWORD=one NODE_PASSWORD=) == *'password of the nodes'* ]]
