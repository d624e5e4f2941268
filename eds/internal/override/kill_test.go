package override

import (
	"bufio"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"go.etcd.io/bbolt"

	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
)

const childEnv = "ROLLCALL_TEST_WRITE_IN"

// TestMain runs the process to be killed when the environment asks for it.
func TestMain(m *testing.M) {
	if path := os.Getenv(childEnv); path != "" {
		if err := writeForever(path); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
	}
	os.Exit(m.Run())
}

// writeForever runs four writers. Each repeatedly drains its own endpoint, revokes every third drain, and prints the
// stamp once the store has acknowledged the write.
func writeForever(path string) error {
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{Timeout: 10 * time.Second})
	if err != nil {
		return err
	}
	s, err := NewStore(db, Options{})
	if err != nil {
		return err
	}
	failed := make(chan error)
	var out sync.Mutex
	for i := range 4 {
		go func() {
			k := Key{Service: "s", Endpoint: fmt.Sprintf("10.0.0.%d:80", i+1)}
			for n := 0; ; n++ {
				o, _, err := s.Edit(Edit{Key: k, Change: func(o Override, _ bool) (Override, error) { o.State = Drain; return o, nil }})
				if n%3 == 2 && err == nil {
					o, _, err = s.Revoke(k, "", "", nil)
				}
				if err != nil {
					failed <- err
					return
				}
				out.Lock()
				fmt.Println(k.Endpoint, o.Stamp)
				out.Unlock()
			}
		}()
	}
	return <-failed
}

// A process is killed thirty times while it writes. Every override that it had reported as
// stored exists with its audit entry, and the next process can write.
func TestAcknowledgedWritesSurviveSIGKILL(t *testing.T) {
	const rounds = 30
	path := filepath.Join(t.TempDir(), "db")
	acked := make(map[string][]string) // The stamps of acknowledged writes, by endpoint.
	for range rounds {
		writeUntilKilled(t, path, acked)
	}
	s, _ := open(t, path)
	total := 0
	for host, stamps := range acked {
		last := s.records.Get(Key{Service: "s", Endpoint: host}).Stamp.String()
		if most := slices.Max(stamps); last < most {
			t.Errorf("%s has the stamp %s, want at least the acknowledged %s", host, last, most)
		}
		for _, text := range stamps {
			if stamp, err := replica.ParseStamp(text); err != nil || !s.isAudited(stamp) {
				t.Errorf("the write %s was acknowledged, but is not in the audit log", text)
			}
		}
		total += len(stamps)
	}
	if total < rounds {
		t.Errorf("only %d writes were acknowledged, want at least one per round", total)
	}
	t.Logf("%d acknowledged writes", total)
}

// writeUntilKilled lets a process write for a moment and adds the overrides that it reported.
func writeUntilKilled(t *testing.T, path string, acked map[string][]string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), os.Args[0])
	cmd.Env = append(os.Environ(), childEnv+"="+path)
	cmd.Stderr = os.Stderr
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	var kill *time.Timer
	for lines := bufio.NewScanner(out); lines.Scan(); {
		if kill == nil { // The first line shows that the child has started writing.
			kill = time.AfterFunc(rand.N(30*time.Millisecond), func() { _ = cmd.Process.Kill() })
		}
		host, stamp, _ := strings.Cut(lines.Text(), " ")
		if len(stamp) != replica.StampLen { // The kill has truncated this line.
			break
		}
		acked[host] = append(acked[host], stamp)
	}
	_ = cmd.Process.Kill()
	_ = cmd.Wait()
}
