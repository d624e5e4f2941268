//go:build ignore

// The receiver drops a reliable message larger than 20 MiB, although SendReliable returns nil.
//
// Relied on by gossip/streammux.go: maxStreamSize.
package main

import (
	"fmt"
	"io"
	"log"
	"os"
	"time"

	"github.com/hashicorp/memberlist"
)

type delegate struct{ got chan int }

func (d delegate) NodeMeta(int) []byte             { return nil }
func (d delegate) NotifyMsg(m []byte)              { d.got <- len(m) }
func (d delegate) GetBroadcasts(int, int) [][]byte { return nil }
func (d delegate) LocalState(bool) []byte          { return nil }
func (d delegate) MergeRemoteState([]byte, bool)   {}

func node(name string, got chan int) *memberlist.Memberlist {
	c := memberlist.DefaultLANConfig()
	c.Name, c.BindAddr, c.BindPort = name, "127.0.0.1", 0
	c.Delegate, c.Logger = delegate{got}, log.New(io.Discard, "", 0)
	m, err := memberlist.Create(c)
	if err != nil {
		panic(err)
	}
	return m
}

func main() {
	got := make(chan int, 10)
	a, b := node("a", make(chan int, 10)), node("b", got)
	for _, size := range []int{20 << 20, 20<<20 + 1, 21 << 20} {
		err := a.SendReliable(b.LocalNode(), make([]byte, size))
		arrived := false
		select {
		case <-got:
			arrived = true
		case <-time.After(5 * time.Second):
		}
		fmt.Printf("%d bytes: SendReliable returned %v, arrived: %v\n", size, err, arrived)
		if err != nil || arrived != (size == 20<<20) {
			os.Exit(1)
		}
	}
}
