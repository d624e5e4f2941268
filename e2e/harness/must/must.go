// Package must fails a test on an error, so that a step which is not under test takes one line.
package must

import "testing"

// NoError fails the test if err is not nil.
func NoError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Get returns the first result of a call, and fails the test if the second is an error:
//
//	file := must.Get(os.Open(name))(t)
//
// The test is passed separately, because Go allows no other argument alongside a call with two results.
func Get[T any](v T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		NoError(t, err)
		return v
	}
}
