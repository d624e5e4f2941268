//go:build ignore

// A queued broadcast can be lost when another broadcast of the same length replaces it (hashicorp/memberlist#263). If
// the lost broadcast is a member's leave message, Leave waits for its whole timeout and returns an error.
//
// Relied on by gossip/leave.go: an error from Leave is logged, but does not make the shutdown fail.
package main

import (
	"fmt"
	"os"
	"slices"

	"github.com/hashicorp/memberlist"
)

type broadcast struct {
	text     string
	finished *[]string
}

func (b broadcast) Invalidates(memberlist.Broadcast) bool { return false }
func (b broadcast) Message() []byte                       { return []byte(b.text) }
func (b broadcast) Finished()                             { *b.finished = append(*b.finished, b.text) }

func main() {
	var finished, sent []string
	q := memberlist.TransmitLimitedQueue{NumNodes: func() int { return 2 }, RetransmitMult: 3}
	packet := func() []string { // Each packet has room for one broadcast.
		var texts []string
		for _, b := range q.GetBroadcasts(0, len("first")) {
			texts = append(texts, string(b))
		}
		return texts
	}
	for _, text := range []string{"first", "other"} {
		q.QueueBroadcast(broadcast{text, &finished})
		packet()
	}
	for range 10 {
		sent = append(sent, packet()...)
	}
	fmt.Printf("sent after both were queued: %q; finished: %q\n", sent, finished)
	if slices.Contains(sent, "first") || slices.Contains(finished, "first") {
		os.Exit(1)
	}
}
