//go:build ignore

// Join counts a node's connection to itself as a success, so it can succeed even though no other node in the list
// answers.
//
// Relied on by gossip/rejoin.go: advanceRoundBackoff depends on the member list, not on the result of Join.
package main

import (
	"fmt"
	"io"
	"log"
	"net"
	"os"

	"github.com/hashicorp/memberlist"
)

func main() {
	c := memberlist.DefaultLANConfig()
	c.Name, c.BindAddr, c.BindPort, c.Logger = "a", "127.0.0.1", 0, log.New(io.Discard, "", 0)
	m, err := memberlist.Create(c)
	if err != nil {
		panic(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		panic(err)
	}
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			conn.Close()
		}
	}()
	mute := l.Addr().String()
	n, err := m.Join([]string{m.LocalNode().Address(), mute})
	alone, refused := m.Join([]string{mute})
	fmt.Printf("Join(itself, mute) returned %d, %v; Join(mute) %d, %v; members: %d\n",
		n, err, alone, refused, m.NumMembers())
	if n != 1 || err != nil || alone != 0 || refused == nil || m.NumMembers() != 1 {
		os.Exit(1)
	}
}
