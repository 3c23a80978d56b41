#!/usr/bin/env bash
# Tries what docs/containers.md and docs/migration.md promise of the images. It writes to the working
# directory. Arguments: the repository, then the cases to run if not all.
set -uo pipefail
repo=$1 name=gregorcheck-$$ failed=0
shift
chosen=$*

down() { docker rm -fv "$name" > /dev/null 2>&1 || true; }
clean() { down; docker volume rm -f "$name" > /dev/null; }
trap clean EXIT
inside() { docker exec "$name" "$program" "$@"; }
ready() {
	local end=$((SECONDS + 90))
	until inside health > /dev/null 2>&1; do
		[ "$SECONDS" -lt "$end" ] && [ "$(docker inspect -f '{{.State.Running}}' "$name")" = true ] || return 1
		sleep 0.3
	done
}
up() { docker run -d --name "$name" --hostname localhost "$@" > /dev/null && ready; }
says() { # says TEXT COMMAND...
	local out
	out=$("${@:2}" 2>&1) || true
	[[ $out == *"$1"* ]] || { echo "no '$1' in: $out" >&2; return 1; }
}
refuses() { says "$1" timeout 60 docker run --rm --name "$name" "${@:2}"; }

module=org.apache.kafka.common.security
mkdir -p config secrets closed
cat > config/server.properties << END
listeners=PLAINTEXT://localhost:9094,SASL_PLAINTEXT://localhost:9092
sasl.enabled.mechanisms=PLAIN
listener.name.sasl_plaintext.plain.sasl.jaas.config=$module.plain.PlainLoginModule required user_alice="secret";
END
client() { printf 'security.protocol=%s\nsasl.mechanism=%s\nsasl.jaas.config=%s required username="alice" password="secret";\n' "$@"; }
client SASL_PLAINTEXT PLAIN $module.plain.PlainLoginModule > secrets/plain
client SASL_PLAINTEXT SCRAM-SHA-512 $module.scram.ScramLoginModule > secrets/scram
client SASL_SSL PLAIN $module.plain.PlainLoginModule > secrets/tls
printf 'ssl.truststore.type=PEM\nssl.truststore.location=/etc/kafka/secrets/cert.pem\n' >> secrets/tls
echo "KafkaServer { $module.plain.PlainLoginModule required user_alice=\"secret\"; };" > secrets/jaas.conf
echo store-secret > secrets/creds
openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=localhost -addext subjectAltName=DNS:localhost -keyout key.pem -out secrets/cert.pem 2> /dev/null
openssl pkcs12 -export -in secrets/cert.pem -inkey key.pem -passout file:secrets/creds -out secrets/broker.p12
chmod -R a+rX config secrets
chmod 700 closed
secrets=(-v "$PWD/secrets:/etc/kafka/secrets:ro")
logs_in() { inside kafka-topics --bootstrap-server localhost:9092 --command-config "/etc/kafka/secrets/$1" --list > /dev/null; }

arguments() { says 'protocol of Kafka' docker run --rm "$image" version; }
registry_port() {
	up -p 127.0.0.1::8081 "$image"
	says '[]' curl -sS "http://$(docker port "$name" 8081)/subjects"
}
mounted_file() {
	up "${secrets[@]}" -v "$PWD/config:/mnt/shared/config:ro" "$@" "$image"
	logs_in plain
}
read_only_as_any_user() { mounted_file --read-only --user 123456:0; }
unreadable_file() { refuses 'runs as user 123456' --user 123456 -v "$PWD/closed:/mnt/shared/config" "$image"; }
folder_of_another_user() { refuses "/var/lib/kafka/data belongs to user $(id -u)" --user 123456 -v "$PWD/config:/var/lib/kafka/data" "$image"; }
scram_users() {
	up "${secrets[@]}" -e GREGOR_USERS=alice:secret -e KAFKA_LISTENERS=SASL_PLAINTEXT://:9092,PLAINTEXT://localhost:9094 "$image"
	docker restart "$name" > /dev/null
	ready
	logs_in scram
}
key_store_and_jaas_file() {
	up "${secrets[@]}" -e KAFKA_LISTENERS=SASL_SSL://:9092,PLAINTEXT://localhost:9094 -e KAFKA_SASL_ENABLED_MECHANISMS=PLAIN \
		-e KAFKA_SSL_KEYSTORE_FILENAME=broker.p12 -e KAFKA_SSL_KEYSTORE_CREDENTIALS=creds -e KAFKA_SSL_KEY_CREDENTIALS=creds \
		-e KAFKA_OPTS=-Djava.security.auth.login.config=/etc/kafka/secrets/jaas.conf "$image"
	logs_in tls
}
other_volumes() {
	for path in /bitnami/kafka /tmp/kraft-combined-logs /kafka /opt/kafka/data; do
		up -v "$name:$path" "$image"
		inside produce orders kept 2> /dev/null
		down
		up -v "$name:$path" "$image"
		says kept inside consume orders
		clean
	done
}
server_start() {
	up "$image" sh -c 'bin/kafka-storage.sh format -t "$(bin/kafka-storage.sh random-uuid)" -c config/server.properties &&
		bin/kafka-server-start.sh config/server.properties --override create.topics=mine'
	says mine inside topic list
	says ok docker exec "$name" wget -T 3 -qO- http://127.0.0.1:9644/readyz
}
volume_of_a_kafka() {
	local data=/var/lib/kafka/data
	local service=(-v "$name:$data" -e KAFKA_NODE_ID=1 -e KAFKA_CONTROLLER_QUORUM_VOTERS=1@localhost:9093
		-e KAFKA_LISTENERS=PLAINTEXT://:9092,CONTROLLER://:9093 -e KAFKA_PROCESS_ROLES=broker,controller)
	# The recorded Kafka has two directories, whose partitions go into one here.
	docker run --rm -i "${service[@]}" "$image" sh -c "tar xz -C /tmp && cp -a /tmp/disk1/kafka/. $data 2> /dev/null; cp -a /tmp/disk2/kafka/*-[0-9]* $data" \
		< "$repo/migrate/testdata/kafka.tar.gz"
	refuses 'belongs to an Apache Kafka' "${service[@]}" "$image"
	docker run --rm "${service[@]}" "$image" sh -c "cd $data && mkdir kafka && find . -mindepth 1 -maxdepth 1 ! -name kafka ! -name lost+found -exec mv -t kafka {} +"
	says 'done in' docker run --rm "${service[@]}" -e KAFKA_LOG_DIRS=$data/kafka "$image" import
	refuses "name $data/kafka-gregor" "${service[@]}" "$image"
	up "${service[@]}" -e KAFKA_LOG_DIRS=$data/kafka-gregor "$image"
	says __consumer_offsets inside kafka-topics --bootstrap-server localhost:9092 --list
}

check() { # check IMAGE PROGRAM CASE...
	image=$1 program=$2
	for case in "${@:3}"; do
		[[ -z $chosen || " $chosen " == *" $case "* ]] || continue
		(set -e; "$case") # not in a condition, which would switch -e off
		if [ $? = 0 ]; then echo "ok: $image, $case"; else echo "FAILED: $image, $case"; docker logs --tail 5 "$name"; failed=1; fi
		clean
	done
}
both=(arguments registry_port mounted_file read_only_as_any_user unreadable_file folder_of_another_user scram_users key_store_and_jaas_file other_volumes)
check gregor /gregor "${both[@]}"
check gregor-drop-in gregor "${both[@]}" server_start volume_of_a_kafka
exit $failed
