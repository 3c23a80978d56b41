#!/bin/sh
# Fills DIR with the files of the drop-in image: gregor, Kafka's commands as links to it, the
# start scripts that images of Kafka have, and a shell. BUSYBOX and BASH are the programs
# of Debian's packages busybox-static and bash-static, which must be installed.
#
#	release/image/rootfs.sh DIR GREGOR BUSYBOX BASH
set -eu
[ $# -eq 4 ] || { sed -n '2,6s/^# \{0,1\}//p' "$0" >&2; exit 2; }
root=$1 gregor=$2 busybox=$3 bash=$4
here=$(dirname "$0")

"$here/folders.sh" "$root"
mkdir -p "$root/bin" "$root/usr/bin" "$root/usr/sbin" "$root/opt/kafka/bin" "$root/opt/kafka/config/kraft" "$root/home/appuser"
cp -R "$here/root/." "$root/"
cp "$busybox" "$root/bin/busybox"
cp "$bash" "$root/bin/bash"
cp "$gregor" "$root/usr/bin/gregor"
chmod 755 "$root/bin/busybox" "$root/bin/bash" "$root/usr/bin/gregor"

# Both are under the GPL, so the image names their licenses and their source packages.
for package in busybox-static bash-static; do
	mkdir -p "$root/usr/share/doc/$package"
	cp "/usr/share/doc/$package/copyright" "$root/usr/share/doc/$package/"
	dpkg-query -W -f 'The source code is the Debian source package ${source:Package} ${source:Version}.\n' "$package" > "$root/usr/share/doc/$package/SOURCE"
done
mkdir -p "$root/usr/share/common-licenses"
cp /usr/share/common-licenses/GPL-2 /usr/share/common-licenses/GPL-3 "$root/usr/share/common-licenses/"

for applet in $("$busybox" --list); do
	[ -e "$root/bin/$applet" ] || ln -s busybox "$root/bin/$applet"
done
ln -s /bin/env /bin/bash /bin/sh "$root/usr/bin/"

# Apache's image has the commands with .sh in /opt/kafka/bin, Confluent's without it on the PATH.
for tool in $("$gregor" --help | sed -n 's/^  \(kafka-[a-z0-9-]*\) .*/\1/p'); do
	ln -s /usr/bin/gregor "$root/opt/kafka/bin/$tool.sh"
	ln -s gregor "$root/usr/bin/$tool"
done

# Bitnami's image has them below /opt/bitnami, and links to its start scripts in the root.
mkdir -p "$root/opt/bitnami/kafka/config"
ln -s /opt/kafka/bin "$root/opt/bitnami/kafka/"
ln -s /opt/bitnami/scripts/kafka/entrypoint.sh /opt/bitnami/scripts/kafka/run.sh "$root/"
chmod -R 755 "$root/opt/bitnami"
chmod 777 "$root/opt/bitnami/kafka/config"

# Strimzi's test container calls bin/kafka-server-start.sh config/server.properties in the working directory.
ln -s /opt/kafka/bin /opt/kafka/config "$root/home/appuser/"
ln -s /usr/bin/zookeeper-server-start "$root/opt/kafka/bin/zookeeper-server-start.sh"
for dir in config config/kraft; do
	echo "# gregor needs no keys to start. KAFKA_... variables and --override win over this file." > "$root/opt/kafka/$dir/server.properties"
done

chmod 755 "$root/bin/sh" "$root"/usr/bin/zookeeper-server-start "$root"/usr/bin/cub "$root"/usr/bin/nc "$root"/usr/bin/wget "$root"/usr/bin/entrypoint
chmod 777 "$root"/etc/kafka/docker/* "$root"/etc/confluent/docker/*
# Test libraries write their start scripts, and change those that are here.
chmod -R a+rwX "$root/etc/kafka" "$root/etc/confluent" "$root/opt/kafka" "$root/home/appuser"
