package demo

import (
	"fmt"
	"io"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// Spare ports lie below the ephemeral range, so that no outgoing connection takes one before its process has started.
const firstSparePort, lastSparePort = 8084, 8999

// portChooser replaces the ports that a developer's own applications often use.
type portChooser struct {
	out       io.Writer
	nextSpare int
}

// choose returns the usual port if it is free. Otherwise it prints and returns a spare port.
func (c *portChooser) choose(usual int, purpose string) int {
	if isFree(usual) {
		return usual
	}
	spare := findSparePort(c.nextSpare)
	c.nextSpare = spare + 1
	fmt.Fprintf(c.out, "Port %d is in use, so the demo uses port %d for %s.\n", usual, spare, purpose)
	return spare
}

// findSparePort returns the lowest free port, starting at port. If all spare ports are busy, it returns a busy one, which
// Options.checkFree reports.
func findSparePort(port int) int {
	for port < lastSparePort && !isFree(port) {
		port++
	}
	return port
}

func isFree(port int) bool { return localfleet.CheckFree(localfleet.LoopbackAddr(port)) == nil }
