# The Debian package; release/dist gives the variables.
name: gregor
arch: ${ARCH}
version: ${VERSION}
version_schema: none
maintainer: ${DEB_MAINTAINER}
homepage: https://github.com/gregor-broker/gregor
description: |
  Kafka broker in one binary
  gregor speaks the Kafka protocol, so that clients and tools work with it as
  they are. It reads Kafka's server.properties.
section: net
priority: optional
license: Apache-2.0
depends:
  - passwd
recommends:
  - ca-certificates
contents:
  - src: ${DIST}/gregor-linux-${ARCH}
    dst: /usr/bin/gregor
    expand: true
    file_info: {mode: 0755}
  - src: release/packaging/gregor.service
    dst: /usr/lib/systemd/system/gregor.service
    file_info: {mode: 0644}
  - src: release/packaging/server.properties
    dst: /etc/gregor/server.properties
    type: config|noreplace
    file_info: {mode: 0644}
  - src: ${DIST}/completion/gregor.bash
    dst: /usr/share/bash-completion/completions/gregor
    expand: true
    file_info: {mode: 0644}
  - src: ${DIST}/completion/gregor.zsh
    dst: /usr/share/zsh/vendor-completions/_gregor
    expand: true
    file_info: {mode: 0644}
  - src: ${DIST}/completion/gregor.fish
    dst: /usr/share/fish/vendor_completions.d/gregor.fish
    expand: true
    file_info: {mode: 0644}
  - src: ${DOCS}
    dst: /usr/share/doc/gregor
    type: tree
    expand: true
  - src: ${CHANGELOG}
    dst: /usr/share/doc/gregor/changelog.gz
    expand: true
    file_info: {mode: 0644}
  - src: LICENSE
    dst: /usr/share/doc/gregor/copyright
    file_info: {mode: 0644}
scripts:
  postinstall: release/packaging/debian/postinst
  preremove: release/packaging/debian/prerm
  postremove: release/packaging/debian/postrm
