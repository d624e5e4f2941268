package ledger

import (
	"slices"
	"testing"
	"time"
)

func TestServiceIsForwardedWhileItsStreamIsOpen(t *testing.T) {
	l := New(10, testMaxNames)
	c, _ := l.Open(TransportADS, "10.0.0.1:1", time.Now())
	l.SetTCPServices(c, []string{"db"})
	if got := l.ForwardedServices(); !slices.Equal(got, []string{"db"}) {
		t.Errorf("the forwarded services are %q", got)
	}
	l.Close(c, false, time.Now())
	if got := l.ForwardedServices(); len(got) > 0 {
		t.Errorf("after the stream has closed, they are %q", got)
	}
}
