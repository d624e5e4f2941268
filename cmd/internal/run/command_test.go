package run

import (
	"os"
	"testing"
	"time"
)

func TestOutputThatWasNotReadInTimeIsNotLost(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	defer w.Close() // by a process that the command left behind
	if _, err := w.WriteString("the end"); err != nil {
		t.Fatal(err)
	}
	_ = r.SetReadDeadline(time.Now().Add(-time.Second))
	var output tail
	output.rest(r)
	if string(output) != "the end" {
		t.Errorf("the output is %q", output)
	}
	output.rest(r) // does not wait
}
