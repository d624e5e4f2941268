package freeport

import (
	"testing"
)

func TestFreePortsAreNotHandedOutTwice(t *testing.T) {
	seen := make(map[int]bool)
	for range 50 {
		port, err := Get()
		if err != nil {
			t.Fatal(err)
		}
		if seen[port] {
			t.Fatalf("port %d came twice", port)
		}
		seen[port] = true
	}
}
