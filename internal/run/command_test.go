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
	var output tailBuffer
	output.readRemaining(r)
	if string(output) != "the end" {
		t.Errorf("the output is %q", output)
	}
	output.readRemaining(r) // does not wait
}
