# This file describes the package rollcall-envoy. scripts/package/envoy.py fills in the variables.
name: rollcall-envoy
arch: ${ARCH}
platform: linux
version: ${VERSION}
section: net
priority: optional
maintainer: The rollcall authors <rollcall@localhost>
description: |
  Envoy ${ENVOY_VERSION} for rollcall.
  rollcall runs this binary if the machine has no other Envoy.
  It comes from ${ORIGIN}.
  Its SHA-256 is ${SHA256}.
homepage: https://github.com/rollcall-fleet/rollcall
license: Apache-2.0
contents:
  - {dst: /usr/libexec/rollcall, type: dir, file_info: {mode: 0755}}
  - {dst: /usr/share/doc/rollcall-envoy, type: dir, file_info: {mode: 0755}}
  - {src: "${BINARY}", dst: /usr/libexec/rollcall/envoy, file_info: {mode: 0755}}
  - {src: "${LICENSE}", dst: /usr/share/doc/rollcall-envoy/LICENSE, file_info: {mode: 0644}}
  - {src: "${COPYRIGHT}", dst: /usr/share/doc/rollcall-envoy/copyright, file_info: {mode: 0644}}
overrides:
  deb:
    depends: ["libc6 (>= 2.30)"]
  rpm:
    depends: ["glibc >= 2.30"]
deb:
  compression: ${COMPRESSION}
rpm:
  buildhost: localhost # The real host name would make the build irreproducible.
  compression: ${COMPRESSION}
