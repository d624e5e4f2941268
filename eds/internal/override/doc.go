// Package override stores overrides, the instructions from operators that take precedence over what rollcall observes:
// manual endpoint lists, rules for single endpoints, service settings, traffic splits and routes. The HTTP API writes
// them and the registry applies them. The Store keeps them, and their audit log, in a bbolt database.
//
// # Last writer wins
//
// Each override has a stamp from a hybrid logical clock, with the server's ID as a tie-breaker. For each key the
// highest stamp wins, so servers converge even if messages are reordered or repeated. Revoking an override writes a
// tombstone, which is replicated for 30 days and then kept for as long as there is space (see dormant.go). If the override
// targets a process, its tombstone is deleted after 2 days. The expiry time is part of the override, so each server expires
// it independently. An override that was superseded while a partition hid it still appears in the audit log.
//
// A temporary override only covers a permanent one, which returns afterwards (see restore.go).
//
// A write that changes nothing at this server still wins against an earlier write that the server has missed (see
// repeat.go).
//
// # Writes are durable
//
// A write returns once the override and its audit entry are on disk. Concurrent writers share one transaction and one
// fsync (group commit, see write.go). Package antientropy replicates the override afterwards, and the write does not
// wait for that.
package override
