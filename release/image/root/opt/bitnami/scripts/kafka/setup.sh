#!/bin/bash
# Shows the mounted files in Bitnami's directory, where settings and scripts name them.
config=/opt/bitnami/kafka/config
[ -w $config ] || exit 0
for file in "${KAFKA_MOUNTED_CONF_DIR:-/bitnami/kafka/config}"/*; do
	[ ! -e "$file" ] || [ -e "$config/${file##*/}" ] || ln -sf "$file" $config/
done
