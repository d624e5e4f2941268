//go:build ignore

// If a node is killed and comes back with the same name on another port, other nodes ignore it, even though its Join
// succeeds.
//
// Relied on by gossip/options.go: a member gets a new ID at every start.
package main

import (
	"fmt"
	"io"
	"log"
	"os"
	"time"

	"github.com/hashicorp/memberlist"
)

func node(name string) *memberlist.Memberlist {
	c := memberlist.DefaultLANConfig()
	c.Name, c.BindAddr, c.BindPort = name, "127.0.0.1", 0
	c.PushPullInterval = 5 * time.Second // Sync more often than the default of 30 s.
	c.Logger = log.New(io.Discard, "", 0)
	m, err := memberlist.Create(c)
	if err != nil {
		panic(err)
	}
	return m
}

func address(of *memberlist.Memberlist, name string) string {
	for _, n := range of.Members() {
		if n.Name == name {
			return n.Address()
		}
	}
	return ""
}

func until(d time.Duration, good func() bool) bool {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		if good() {
			return true
		}
	}
	return false
}

func main() {
	a, b := node("a"), node("b")
	if _, err := b.Join([]string{a.LocalNode().Address()}); err != nil ||
		!until(10*time.Second, func() bool { return address(a, "b") != "" }) {
		panic("the first b did not join")
	}
	old := b.LocalNode().Address()
	b.Shutdown() // Skip Leave, to simulate a crash.
	again := node("b")
	joined, err := again.Join([]string{a.LocalNode().Address()})
	dead := until(30*time.Second, func() bool { return address(a, "b") != old })
	visible := until(12*time.Second, func() bool { return address(a, "b") == again.LocalNode().Address() })
	fmt.Printf("Join returned %d, %v; the other node gave up the old one: %v, and lists the new one 12 s later: %v\n",
		joined, err, dead, visible)
	if joined != 1 || err != nil || !dead || visible {
		os.Exit(1)
	}
}
