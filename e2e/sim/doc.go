// Package sim simulates a whole fleet in virtual time, applies random faults to it, and checks the product's promises.
// It consists only of tests. README.md explains how to run and extend it.
//
// The EDS servers, agents, upstreams and joins are the product's own code, with real bbolt files, gRPC, HTTP, TLS and
// memberlist. They share one testing/synctest bubble, and reach the simulated network (internal/testutil/simnet) through
// their contexts (internal/sys/hostos). Envoys, applications, operators and the container engine are models.
//
// A seed determines the fleet, the faults and the activities. It does not determine the order in which goroutines run,
// so the same seed may need several runs to show a violation again. A bubble has one clock and cannot freeze a
// goroutine, so clock skew, paused processes and hung disks are left to the end-to-end tests.
//
// Start reading at invariants_test.go, faults_test.go and round_test.go. The releases are in release_test.go, and
// their promises in outage_test.go.
package sim
