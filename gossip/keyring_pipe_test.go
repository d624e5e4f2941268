package gossip

import (
	"bytes"
	"fmt"
	"log/slog"
	"os"
	"testing"

	"github.com/hashicorp/memberlist"
)

// As with --gossip-key-file <(vault kv get …): the pipe is empty once the keys are read.
func TestKeyFileThatIsAPipeIsNotReportedAsAProblem(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	_ = w.Close()
	keys := [][]byte{bytes.Repeat([]byte{1}, 32), bytes.Repeat([]byte{2}, 32)}
	ring, err := memberlist.NewKeyring(keys, keys[0])
	if err != nil {
		t.Fatal(err)
	}
	p := &Pool{keyring: newKeyring(ring, fmt.Sprintf("/dev/fd/%d", r.Fd()), slog.New(slog.DiscardHandler))}
	if problem := p.KeyFileProblem(); problem != "" {
		t.Errorf("KeyFileProblem = %q, want none", problem)
	}
	if saved, err := p.keyring.apply(KeyQuery{Op: UseKey, Fingerprint: FingerprintOf(keys[1])}); saved != NoFile || err != nil {
		t.Errorf("switching the key returned %v, %v, want NoFile", saved, err)
	}
}
