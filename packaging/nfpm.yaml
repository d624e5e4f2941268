# This file describes the deb and rpm packages. scripts/package/env.sh fills in the variables.
name: rollcall
arch: ${ARCH}
platform: linux
version: ${VERSION}
section: net
priority: optional
maintainer: The rollcall authors <rollcall@localhost>
description: |
  Self-registering upstreams for Envoy and gRPC.
  Upstreams join a gossip pool; EDS servers in it send endpoints, clusters and
  routes to Envoys and gRPC clients.
homepage: https://github.com/rollcall-fleet/rollcall
contents:
  - {dst: /etc/rollcall, type: dir, file_info: {mode: 0755}}
  - {dst: /etc/rollcall/calls, type: dir, file_info: {mode: 0755}}
  - {dst: /usr/lib/rollcall, type: dir, file_info: {mode: 0755}}
  - {dst: /usr/lib/systemd/system/libpod-.scope.d, type: dir, file_info: {mode: 0755}}
  - {src: "${BUILD}/rollcall-manual", dst: /usr/share/doc/rollcall, type: tree, expand: true}
  - {src: "${BUILD}/linux-${ARCH}/rollcall", dst: /usr/bin/rollcall, expand: true, file_info: {mode: 0755}}
  - {src: "${BUILD}/linux-${ARCH}/rollcall-eds", dst: /usr/bin/rollcall-eds, expand: true, file_info: {mode: 0755}}
  - {src: packaging/systemd/rollcall-eds.service, dst: /usr/lib/systemd/system/rollcall-eds.service, expand: true, file_info: {mode: 0644}}
  - {src: packaging/systemd/rollcall-agent.service, dst: /usr/lib/systemd/system/rollcall-agent.service, expand: true, file_info: {mode: 0644}}
  - {src: packaging/systemd/rollcall-envoy.service, dst: /usr/lib/systemd/system/rollcall-envoy.service, expand: true, file_info: {mode: 0644}}
  - {src: packaging/systemd/rollcall-calls.service, dst: /usr/lib/systemd/system/rollcall-calls.service, expand: true, file_info: {mode: 0644}}
  - {src: packaging/systemd/rollcall-calls-network.service, dst: /usr/lib/systemd/system/rollcall-calls-network.service, expand: true, file_info: {mode: 0644}}
  - {src: packaging/systemd/rollcall@.service, dst: /usr/lib/systemd/system/rollcall@.service, expand: true, file_info: {mode: 0644}}
  - {src: packaging/systemd/rollcall-renew.service, dst: /usr/lib/systemd/system/rollcall-renew.service, expand: true, file_info: {mode: 0644}}
  - {src: packaging/systemd/rollcall-renew.timer, dst: /usr/lib/systemd/system/rollcall-renew.timer, expand: true, file_info: {mode: 0644}}
  - {src: packaging/systemd/libpod-.scope.d/rollcall.conf, dst: /usr/lib/systemd/system/libpod-.scope.d/rollcall.conf, expand: true, file_info: {mode: 0644}}
  - {src: packaging/systemd/strict.conf, dst: /usr/share/doc/rollcall/strict.conf, expand: true, file_info: {mode: 0644}}
  - {src: packaging/prometheus/rules.yaml, dst: /usr/share/doc/rollcall/rules.yaml, expand: true, file_info: {mode: 0644}}
  - {src: packaging/grafana/rollcall.json, dst: /usr/share/doc/rollcall/grafana.json, expand: true, file_info: {mode: 0644}}
  - {src: packaging/config/eds.yaml, dst: /etc/rollcall/eds.yaml, type: config|noreplace, expand: true, file_info: {mode: 0644}}
  - {src: packaging/config/agent.yaml, dst: /etc/rollcall/agent.yaml, type: config|noreplace, expand: true, file_info: {mode: 0644}}
  - {src: packaging/config/envoy.yaml, dst: /etc/rollcall/envoy.yaml, type: config|noreplace, expand: true, file_info: {mode: 0644}}
  - {src: packaging/config/example.yaml, dst: /etc/rollcall/example.yaml, type: config|noreplace, expand: true, file_info: {mode: 0644}}
  - {src: packaging/calls/envoy.yaml, dst: /etc/rollcall/calls/envoy.yaml, type: config|noreplace, expand: true, file_info: {mode: 0644}}
  - {src: packaging/calls/calls.nft, dst: /usr/lib/rollcall/calls.nft, expand: true, file_info: {mode: 0644}}
  - {src: packaging/needrestart/rollcall.conf, dst: /etc/needrestart/conf.d/rollcall.conf, type: config|noreplace, expand: true, file_info: {mode: 0644}}
  - {src: "${BUILD}/man/*.1.gz", dst: /usr/share/man/man1/, expand: true, file_info: {mode: 0644}}
  - {src: "${BUILD}/completion/bash", dst: /usr/share/bash-completion/completions/rollcall, expand: true, file_info: {mode: 0644}}
  - {src: "${BUILD}/completion/zsh", dst: /usr/share/zsh/vendor-completions/_rollcall, packager: deb, expand: true, file_info: {mode: 0644}}
  - {src: "${BUILD}/completion/zsh", dst: /usr/share/zsh/site-functions/_rollcall, packager: rpm, expand: true, file_info: {mode: 0644}}
  - {src: "${BUILD}/completion/fish", dst: /usr/share/fish/vendor_completions.d/rollcall.fish, expand: true, file_info: {mode: 0644}}
scripts:
  postinstall: packaging/scripts/postinstall.sh
  preremove: packaging/scripts/preremove.sh
overrides:
  deb:
    depends: [passwd]
    scripts:
      postinstall: packaging/scripts/postinstall.sh
      preremove: packaging/scripts/preremove.sh
      postremove: packaging/scripts/postremove.sh
  rpm:
    depends: [shadow-utils]
deb:
  compression: none # make release compresses the package afterwards, and make deb replaces this value.
rpm:
  buildhost: localhost # The real host name would make the build irreproducible.
  compression: xz
