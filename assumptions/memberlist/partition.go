//go:build ignore

// If a network partition lasts one second longer than the nodes take to detect it, the pool stays split after the
// network heals, until a node calls Join again.
//
// Relied on by gossip/rejoin.go: rejoiner repeats Join periodically.
package main

import (
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"os"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"
)

// link is a node's transport. While cut is set, nothing passes between the two halves of the pool.
type link struct {
	*memberlist.NetTransport
	cut  *atomic.Bool
	half map[string]int // The half of each node, by port. Complete before the first Join.
	own  int
}

func (l link) across(addr string) bool {
	_, port, _ := net.SplitHostPort(addr)
	return l.cut.Load() && l.half[port] != l.own
}

func (l link) WriteToAddress(b []byte, a memberlist.Address) (time.Time, error) {
	if l.across(a.Addr) {
		return time.Now(), nil // Drop the packet.
	}
	return l.NetTransport.WriteToAddress(b, a)
}

func (l link) DialAddressTimeout(a memberlist.Address, d time.Duration) (net.Conn, error) {
	if l.across(a.Addr) {
		return nil, errors.New("no route to host")
	}
	return l.NetTransport.DialAddressTimeout(a, d)
}

type pool struct {
	nodes []*memberlist.Memberlist
	cut   atomic.Bool
}

func start() *pool {
	p, half := &pool{}, map[string]int{}
	quiet := log.New(io.Discard, "", 0)
	for i := range 4 {
		t, err := memberlist.NewNetTransport(&memberlist.NetTransportConfig{
			BindAddrs: []string{"127.0.0.1"},
			Logger:    quiet,
		})
		if err != nil {
			panic(err)
		}
		c := memberlist.DefaultLANConfig()
		c.Name, c.BindAddr, c.BindPort, c.Logger = fmt.Sprint(i), "127.0.0.1", t.GetAutoBindPort(), quiet
		c.AdvertisePort = c.BindPort
		half[fmt.Sprint(c.BindPort)] = i / 2
		c.Transport = link{t, &p.cut, half, i / 2}
		m, err := memberlist.Create(c)
		if err != nil {
			panic(err)
		}
		p.nodes = append(p.nodes, m)
	}
	p.join()
	return p
}

func (p *pool) join() {
	for _, m := range p.nodes {
		if _, err := m.Join([]string{p.nodes[0].LocalNode().Address()}); err != nil {
			panic(err)
		}
	}
}

func (p *pool) seen() [2]int { return [2]int{p.nodes[0].NumMembers(), p.nodes[3].NumMembers()} }

// within waits up to d until both halves see n members, and returns the final counts.
func (p *pool) within(d time.Duration, n int) [2]int {
	for end := time.Now().Add(d); time.Now().Before(end) && p.seen() != [2]int{n, n}; {
		time.Sleep(50 * time.Millisecond)
	}
	return p.seen()
}

func main() {
	check := func(what string, seen [2]int, stated int) {
		fmt.Printf("%s: the halves count %d and %d members\n", what, seen[0], seen[1])
		if seen != [2]int{stated, stated} {
			os.Exit(1)
		}
	}
	p := start()
	check("joined", p.within(10*time.Second, 4), 4)
	p.cut.Store(true)
	check("cut, until a second after all others are dead", p.within(30*time.Second, 2), 2)
	time.Sleep(time.Second)
	p.cut.Store(false)
	check("45 s after the network is whole", p.within(45*time.Second, 4), 2)
	p.join()
	check("after a Join", p.within(10*time.Second, 4), 4)
}
