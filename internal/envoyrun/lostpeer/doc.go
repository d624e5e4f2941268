// Package lostpeer resets Envoy's connections to endpoints whose machine has vanished.
//
// Linux retransmits to such a machine for 16 minutes. The cap of package retransmit shortens that, but it needs Linux 6.15,
// and reaches neither HTTPS endpoints nor saved bootstraps. The other settings do harm: TCP_USER_TIMEOUT breaks uploads to
// slow readers, and a low net.ipv4.tcp_retries2 cuts off callers who are briefly offline.
//
// So [Watch] borrows Envoy's sockets with pidfd_getfd, which arrived in Linux 5.6 and needs no privileges for a child
// process, and reads their state (watch_linux.go). A seccomp filter may kill a process for that call, so a disposable process
// tries it first (probe_linux.go).
package lostpeer
