// Package gctune tunes the garbage collector for the role of the process. It does nothing if GOGC is set.
package gctune

import (
	"os"
	"runtime/debug"
)

const (
	// serverGCPercent is the GOGC value of an EDS server. Go's default of 100 doubles the heap, and nearly all of a
	// server's heap is long-lived state about clients and their subscriptions. At 50 an update costs hardly more CPU
	// time, whereas at 25 it costs 50% more.
	serverGCPercent = 50

	// memberGCPercent is the GOGC value of a gossip member that is not an EDS server. Its heap is a few megabytes,
	// mostly types that only other commands need, and scanning them is a large part of the CPU time needed to join a
	// pool of 100. The higher value costs up to 20 MB.
	memberGCPercent = 400
)

// ForServer tunes the collector for an EDS server. Call it from main.
func ForServer() { setGCPercent(serverGCPercent) }

// ForMember tunes the collector for any other member, except an agent. An agent decodes more data, and Go's default
// saves it 10 MB at hardly any cost in CPU time.
func ForMember() { setGCPercent(memberGCPercent) }

func setGCPercent(percent int) {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(percent)
	}
}
