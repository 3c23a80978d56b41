# The image for those who come from an image of Kafka: a shell, Kafka's commands, and the
# start scripts that test libraries rely on. ../../Dockerfile has the smallest one.
#
#	docker build -f release/image/Dockerfile -t gregor-drop-in .
ARG GO_VERSION=1.26
# Go cross-compiles much faster than it runs under emulation. Docker's legacy builder sets no platform variables.
FROM --platform=${BUILDPLATFORM:-linux} golang:${GO_VERSION} AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
ARG VERSION=
ARG TARGETARCH
RUN CGO_ENABLED=0 GOARCH=${TARGETARCH} go build -trimpath -ldflags "-s -w -X main.version=${VERSION}" -o /gregor ./cmd/gregor
# The steps above are those of the other image, so the two share one compilation.
# rootfs.sh runs its programs, so it gets those of this machine. The target's programs then replace them.
RUN arch=${TARGETARCH:-$(dpkg --print-architecture)} \
    && dpkg --add-architecture "$arch" && apt-get update && apt-get install -y --no-install-recommends busybox-static bash-static \
    && CGO_ENABLED=0 go build -trimpath -o /tmp/gregor ./cmd/gregor \
    && release/image/rootfs.sh /rootfs /tmp/gregor /bin/busybox /bin/bash-static \
    && cd /tmp && apt-get download "busybox-static:$arch" "bash-static:$arch" \
    && dpkg -x busybox-static_*.deb target && dpkg -x bash-static_*.deb target \
    && cp "$(find target -type f -path '*/bin/busybox')" /rootfs/bin/busybox \
    && cp "$(find target -type f -path '*/bin/bash-static')" /rootfs/bin/bash \
    && cp /gregor /rootfs/usr/bin/gregor

FROM scratch
COPY --from=build /rootfs/ /
USER 1000:1000
WORKDIR /home/appuser
ENV PATH=/opt/kafka/bin:/usr/local/bin:/usr/bin:/bin:/usr/sbin:/sbin \
    HOME=/home/appuser \
    GREGOR_DEFAULT_LOG_DIR=/var/lib/kafka/data \
    GREGOR_DEFAULT_LOG_FORMAT=kafka \
    GREGOR_DEFAULT_LISTENERS_DEFAULT_HOST=0.0.0.0 \
    GREGOR_DEFAULT_HTTP_ADDRESS=0.0.0.0:9644 \
    GREGOR_DEFAULT_SCHEMA_REGISTRY_ADDRESS=0.0.0.0:8081 \
    GREGOR_DEFAULT_GROUP_INITIAL_REBALANCE_DELAY_MS=0 \
    GREGOR_DEFAULT_GROUP_STREAMS_INITIAL_REBALANCE_DELAY_MS=0
EXPOSE 8081 9092 9093 9644
VOLUME /var/lib/kafka/data
STOPSIGNAL SIGTERM
HEALTHCHECK --interval=2s --timeout=2s --retries=30 CMD ["gregor", "health"]
ENTRYPOINT ["/usr/bin/entrypoint"]
CMD ["/etc/kafka/docker/run"]
