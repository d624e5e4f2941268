package main

import (
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

func TestDelayedLinkAddsOneRoundTripHoweverMuchIsSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 4 << 20
		link := newDelayedLink(t.Context(), roundTrip/2)
		defer link.close()
		remote, echo := net.Pipe()
		go func() { _, _ = io.Copy(echo, echo) }()
		conn, began := link.wrap(remote), time.Now()
		if _, err := conn.Write(make([]byte, size)); err != nil {
			t.Fatal(err)
		}
		if _, err := io.CopyN(io.Discard, conn, size); err != nil || time.Since(began) != roundTrip {
			t.Errorf("the echo took %s, with error %v, want %s", time.Since(began), err, roundTrip)
		}
	})
}
