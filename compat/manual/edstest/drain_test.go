package edstest_test

import "testing"

// The example cannot run by itself, because it has no *testing.T.
func TestDrain(t *testing.T) { testDrain(t) }
