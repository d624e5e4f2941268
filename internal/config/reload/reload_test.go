package reload

import (
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// write replaces a file in place, as a shell does.
func write(t *testing.T, path, content string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
}

// fixture watches files in which each word is an entry.
type fixture struct {
	*testing.T
	follower Watcher
	words    *Value[[]string]

	mu  sync.Mutex
	log strings.Builder
}

func (r *fixture) Write(line []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.log.Write(line)
}

// logged returns the log since the last call.
func (r *fixture) logged() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	defer r.log.Reset()
	return r.log.String()
}

func newFixture(t *testing.T, patience time.Duration, paths ...string) *fixture {
	r := &fixture{T: t}
	r.follower.Logger = slog.New(slog.NewTextHandler(r, nil))
	read := func() (words []string, err error) {
		for _, path := range paths {
			b, failed := os.ReadFile(path)
			words, err = append(words, strings.Fields(string(b))...), errors.Join(err, failed)
		}
		switch text := strings.Join(words, " "); {
		case err != nil:
		case strings.Contains(text, "bad"):
			err = errors.New("it is bad")
		case text == "" || strings.Contains(text, "dubious"):
			err = &Incomplete{errors.New("it lacks something")}
		}
		return words, err
	}
	var err error
	r.words, err = Watch(&r.follower, Source[[]string]{Paths: paths, Read: read, Entries: slices.Clone[[]string], GracePeriod: patience})
	if err != nil {
		t.Fatal(err)
	}
	go r.follower.Run(t.Context())
	return r
}

// has checks what is in force after a while, and what the log has of it.
func (r *fixture) has(after time.Duration, want, logged string) {
	r.Helper()
	time.Sleep(after)
	synctest.Wait()
	if got := strings.Join(r.words.Get(), " "); got != want {
		r.Errorf("%q is in force, want %q", got, want)
	}
	if got := r.logged(); strings.Count(got, "\n") != min(len(logged), 1) || !strings.Contains(got, logged) {
		r.Errorf("with %q in force it logs %q, want %q", want, got, logged)
	}
}

func (r *fixture) problems(want int) {
	r.Helper()
	if got := r.follower.Problems(); len(got) != want {
		r.Errorf("problems: %v, want %d", got, want)
	}
}

const (
	atOnce = pollInterval + time.Millisecond
	loaded = `level=INFO msg="changed files loaded"`
	failed = `level=ERROR msg="changed files cannot be used; keeping the previous contents"`
)

func TestWhatIsAddedCountsAtOnceAndWhatIsTakenAwayASecondLater(t *testing.T) {
	path := filepath.Join(t.TempDir(), "f")
	synctest.Test(t, func(t *testing.T) {
		write(t, path, "alice bob")
		r := newFixture(t, 0, path)
		write(t, path, "alice bob carol")
		r.has(atOnce, "alice bob carol", loaded)
		write(t, path, "alice")
		r.has(atOnce, "alice bob carol", "")
		r.has(time.Second, "alice", loaded)
		write(t, path, "bob")
		r.has(atOnce, "alice", "")
		r.has(time.Second, "bob", loaded)
	})
}

func TestFileThatIsWrittenLineByLineCountsAsAWhole(t *testing.T) {
	path := filepath.Join(t.TempDir(), "f")
	synctest.Test(t, func(t *testing.T) {
		const all = "alice bob carol dave erin frank grace heidi ivan judy"
		write(t, path, all)
		r := newFixture(t, 0, path)
		for end, letter := range all {
			if letter == ' ' {
				write(t, path, all[:end])
				r.has(700*time.Millisecond, all, "")
			}
		}
		const more = "alice ann bob carol dave erin frank grace heidi ivan judy"
		for end, letter := range more {
			if letter == ' ' {
				write(t, path, more[:end])
				r.has(700*time.Millisecond, all, "")
			}
		}
		write(t, path, more)
		r.has(atOnce, more, loaded)
		r.problems(0)
	})
}

// A program that writes the file again and again must not keep what was taken away in force.
func TestRestlessFileCountsWithinSeconds(t *testing.T) {
	path := filepath.Join(t.TempDir(), "f")
	synctest.Test(t, func(t *testing.T) {
		write(t, path, "alice bob")
		r := newFixture(t, 0, path)
		time.Sleep(pollInterval / 2) // between two looks: one at the moment of a write may see half of it
		for i := 0; len(r.words.Get()) == 2; i++ {
			if time.Sleep(pollInterval); i > 24 {
				t.Fatal("after 6 seconds the file does not count")
			}
			write(t, path, "alice"+strings.Repeat(" ", i%2))
		}
	})
}

func TestFileThatCannotBeUsedChangesNothingAndIsAProblemUntilItCan(t *testing.T) {
	path := filepath.Join(t.TempDir(), "f")
	for name, spoil := range map[string]func(*testing.T){
		"empty":      func(t *testing.T) { write(t, path, "") },
		"incomplete": func(t *testing.T) { write(t, path, "alice bob dubious") },
		"bad":        func(t *testing.T) { write(t, path, "alice bob bad") },
		"missing": func(t *testing.T) {
			if err := os.Remove(path); err != nil {
				t.Fatal(err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				write(t, path, "alice")
				r := newFixture(t, 0, path)
				spoil(t)
				r.has(atOnce, "alice", "")
				r.problems(0)
				r.has(time.Second, "alice", failed)
				r.problems(1)
				r.has(time.Minute, "alice", "")
				write(t, path, "alice bob")
				r.has(atOnce, "alice bob", loaded)
				r.problems(0)
			})
		})
	}
}

func TestIncompleteFileIsUsedFromTheStart(t *testing.T) {
	path := filepath.Join(t.TempDir(), "f")
	synctest.Test(t, func(t *testing.T) {
		const warning = `level=WARN msg="files appear to be incomplete; using them as they are"`
		write(t, path, "alice dubious")
		r := newFixture(t, 0, path)
		r.has(0, "alice dubious", warning)
		r.has(time.Minute, "alice dubious", "")
		write(t, path, "alice bob dubious")
		r.has(atOnce, "alice bob dubious", warning) // it is no worse than before
		write(t, path, "")
		r.has(time.Minute, "alice bob dubious", failed) // but this is
		r.problems(1)
		write(t, path, "alice dubious")
		r.has(2*time.Second, "alice dubious", warning)
		r.problems(0)
		strict := &Watcher{Strict: true}
		if _, err := Watch(strict, r.words.source); err == nil || !Usable(err) {
			t.Errorf("a strict follower takes it: %v", err)
		}
	})
}

func TestFilesThatBelongTogetherMayChangeOneAfterTheOther(t *testing.T) {
	dir := t.TempDir()
	one, two := filepath.Join(dir, "one"), filepath.Join(dir, "two")
	synctest.Test(t, func(t *testing.T) {
		write(t, one, "alice")
		write(t, two, "bob")
		r := newFixture(t, 30*time.Second, one, two)
		write(t, one, "bad")
		r.has(20*time.Second, "alice bob", "")
		write(t, one, "alice carol")
		r.has(atOnce, "alice carol bob", loaded)
		write(t, one, "bad")
		r.has(29*time.Second, "alice carol bob", "")
		r.has(2*time.Second, "alice carol bob", failed)
	})
}

// A secret whose file is named in another one is followed, too.
func TestNamedFilesAreFollowed(t *testing.T) {
	dir := t.TempDir()
	list, a, b := filepath.Join(dir, "list"), filepath.Join(dir, "a"), filepath.Join(dir, "b")
	synctest.Test(t, func(t *testing.T) {
		write(t, a, "1")
		write(t, b, "2")
		write(t, list, a)
		type contents map[string]string // of the named file
		v, err := Watch(&Watcher{Logger: slog.New(slog.DiscardHandler)}, Source[contents]{
			Paths: []string{list},
			ExtraPaths: func(c contents) (paths []string) {
				for path := range c {
					paths = append(paths, path)
				}
				return paths
			},
			Read: func() (contents, error) {
				name, err := os.ReadFile(list)
				text, failed := os.ReadFile(string(name))
				return contents{string(name): string(text)}, errors.Join(err, failed)
			},
		})
		if err != nil {
			t.Fatal(err)
		}
		for _, step := range []struct {
			path, content string
			want          contents
		}{{a, "one", contents{a: "one"}}, {list, b, contents{b: "2"}}, {b, "two", contents{b: "two"}}, {a, "1", contents{b: "two"}}} {
			write(t, step.path, step.content)
			if v.poll(time.Now()); !maps.Equal(v.Get(), step.want) {
				t.Errorf("after a change of %s: %v, want %v", step.path, v.Get(), step.want)
			}
		}
	})
}

func TestFilesThatCannotBeReadAreFollowedOnceTheyCan(t *testing.T) {
	path := filepath.Join(t.TempDir(), "f")
	f := &Watcher{Logger: slog.New(slog.DiscardHandler)}
	v, err := Watch(f, Source[string]{Paths: []string{path}, Read: func() (string, error) {
		b, err := os.ReadFile(path)
		return string(b), err
	}})
	if !errors.Is(err, fs.ErrNotExist) || len(f.Problems()) != 1 {
		t.Fatalf("a missing file: %v, %v", err, f.Problems())
	}
	write(t, path, "one")
	if f.Poll(); v.Get() != "one" || len(f.Problems()) != 0 {
		t.Errorf("%q is in force, with %v", v.Get(), f.Problems())
	}
	var none *Value[string]
	if none.Get() != "" {
		t.Error("a value without a file has something")
	}
}

func TestAFileThatCouldNotBeReadIsReadAgain(t *testing.T) {
	path := filepath.Join(t.TempDir(), "f")
	broken := false
	f := &Watcher{Logger: slog.New(slog.DiscardHandler)}
	write(t, path, "one")
	v, err := Watch(f, Source[string]{Paths: []string{path}, Read: func() (string, error) {
		if broken {
			return "", errors.New("too many open files")
		}
		b, err := os.ReadFile(path)
		return string(b), err
	}})
	if err != nil {
		t.Fatal(err)
	}
	write(t, path, "three")
	for _, step := range []struct {
		broken bool
		want   string
	}{{true, "one"}, {false, "three"}} {
		broken = step.broken
		if f.Poll(); v.Get() != step.want {
			t.Errorf("broken %t: %q is in force", broken, v.Get())
		}
	}
}

// A long policy takes a second of a processor.
func TestAFileWithAMistakeIsSeldomReadUntilItChanges(t *testing.T) {
	path := filepath.Join(t.TempDir(), "f")
	synctest.Test(t, func(t *testing.T) {
		write(t, path, "one")
		reads, f := new(atomic.Int64), &Watcher{Logger: slog.New(slog.DiscardHandler)}
		v, err := Watch(f, Source[string]{Paths: []string{path}, Read: func() (string, error) {
			reads.Add(1)
			b, err := os.ReadFile(path)
			if string(b) == "bad" {
				err = errors.New("it is bad")
			}
			return string(b), err
		}})
		if err != nil {
			t.Fatal(err)
		}
		go f.Run(t.Context())
		write(t, path, "bad")
		time.Sleep(time.Hour)
		synctest.Wait()
		if n := reads.Load(); n > 750 {
			t.Errorf("in an hour it is read %d times", n)
		}
		write(t, path, "three")
		time.Sleep(atOnce)
		if synctest.Wait(); v.Get() != "three" {
			t.Errorf("%q is in force", v.Get())
		}
	})
}

func TestAFileIsReadUpToItsLimitWhateverItsSizeIsSaidToBe(t *testing.T) {
	path := filepath.Join(t.TempDir(), "f")
	write(t, path, "12345")
	if b, err := ReadFile(path, 5); err != nil || string(b) != "12345" {
		t.Errorf("as long as it may be: %q, %v", b, err)
	}
	for _, long := range []string{path, "/dev/zero"} { // which has no size, and no end
		if _, err := ReadFile(long, 4); err == nil || !strings.Contains(err.Error(), long+" is longer than 4 bytes") {
			t.Errorf("%s: error %v", long, err)
		}
	}
}
