# A static binary on an empty base. The environment takes KAFKA_... variables as
# the apache/kafka image does; no arguments are needed, and arguments are
# gregor's own: docker run gregor version.
#
#	docker build -t gregor .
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
RUN release/image/folders.sh /rootfs && cp /gregor /rootfs/

FROM scratch
COPY --from=build /rootfs/ /
USER 1000:1000
ENV GREGOR_DEFAULT_LOG_DIR=/var/lib/kafka/data \
    GREGOR_DEFAULT_LISTENERS_DEFAULT_HOST=0.0.0.0 \
    GREGOR_DEFAULT_HTTP_ADDRESS=0.0.0.0:9644 \
    GREGOR_DEFAULT_SCHEMA_REGISTRY_ADDRESS=0.0.0.0:8081
EXPOSE 8081 9092 9093 9644
VOLUME /var/lib/kafka/data
STOPSIGNAL SIGTERM
HEALTHCHECK --interval=2s --timeout=2s --retries=30 CMD ["/gregor", "health"]
ENTRYPOINT ["/gregor"]
CMD ["start"]
