// Package reload keeps values that are read from files, such as certificates, tokens and policies, and reloads them
// when the files change.
//
// Files are rarely replaced atomically: a template can fail halfway, a disk can fill up, and a key can be written after
// its certificate. So a change that removes entries is debounced, and files that are invalid are ignored. In both cases
// the previous value stays active.
package reload

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"
)

const (
	// settleTime is how long files that lost an entry or are invalid must stay unchanged before they are acted on. It
	// is one second, minus a margin for polls that run early.
	settles = 900 * time.Millisecond

	// maxUnsettledTime is how long files may keep changing before they are loaded anyway, provided that their number of
	// entries is stable. A revoked permission must not stay active just because a tool rewrites the file every second.
	restless = 5 * time.Second

	// retryInterval is how often invalid files are read again while they are unchanged. They may be large, but the
	// cause of the failure may also be temporary.
	again = 5 * time.Second
)

// Incomplete is an error whose accompanying value is usable, although the files seem to be missing something.
type Incomplete struct{ Err error }

func (i *Incomplete) Error() string { return i.Err.Error() }

// Unwrap returns the cause.
func (i *Incomplete) Unwrap() error { return i.Err }

// Usable reports whether a value that was returned with err can be used, that is, whether err is nil or an Incomplete.
func Usable(err error) bool {
	_, incomplete := errors.AsType[*Incomplete](err)
	return err == nil || incomplete
}

// Source describes how to read a T from files.
type Source[T any] struct {
	Paths   []string
	Named   func(T) []string  // Returns additional files that the value refers to. Optional.
	Read    func() (T, error) // Reads all the files. It may return an Incomplete error.
	Changed func(T)           // Called after a new value becomes active. Optional.

	// Entries lists the items, such as names and keys, that must not be dropped because a file is only partly written.
	// It is optional and may return duplicates.
	Entries func(T) []string

	// GracePeriod is how long the files may be invalid or mismatched before a Problem is reported. Zero means about a
	// second.
	Patience time.Duration
}

// Value is a T that is reloaded from files. Get is safe for concurrent use.
type Value[T any] struct {
	source  Source[T]
	logger  *slog.Logger
	current atomic.Pointer[T]
	problem atomic.Pointer[Problem] // Nil if there is no problem.

	// The remaining fields are owned by the polling goroutine.
	incomplete bool      // Whether the current value was read with an Incomplete error.
	read, last files     // The files' metadata when the current value was read, and at the last poll.
	since      time.Time // When lastStats last changed.
	refused    time.Time // When the files in lastStats were last read and rejected. Zero if they were not.
	began      time.Time // When the current burst of changes began.
	few        int       // The number of entries last seen in this burst while one was missing. Zero if unknown.
	fewSince   time.Time // When entryCount last changed.
}

// Watch reads a value and registers it with f, which reloads it when its files change. If it returns an error, the
// Value contains whatever Read returned until the files become usable.
func Follow[T any](f *Follower, s Source[T]) (*Value[T], error) {
	now := time.Now()
	v := &Value[T]{source: s, logger: f.Logger, since: now, began: now, fewSince: now}
	before := look(s.Paths)
	value, err := s.Read()
	if err != nil && Usable(err) && !f.Strict {
		v.warn(err)
		v.incomplete, err = true, nil
	}
	if err != nil {
		v.problem.Store(&Problem{strings.Join(s.Paths, " "), err.Error()})
	}
	v.use(value, before)
	v.last = v.read
	f.add(v)
	return v, err
}

// Get returns the active value, or the zero value if v is nil.
func (v *Value[T]) Get() (value T) {
	if v != nil {
		value = *v.current.Load()
	}
	return value
}

func (v *Value[T]) use(value T, before files) {
	v.current.Store(&value)
	v.read = look(v.paths()) // This includes files that only the new value refers to.
	maps.Copy(v.read, before)
}

func (v *Value[T]) paths() []string {
	if v.source.Named == nil {
		return v.source.Paths
	}
	return slices.Concat(v.source.Paths, v.source.Named(v.Get()))
}

// poll reloads the files if they have changed since the current value was read.
func (v *Value[T]) look(now time.Time) {
	paths := v.paths()
	is := look(paths)
	if is.piped() {
		return
	}
	if !is.same(v.last) {
		if now.Sub(v.since) >= settles {
			v.began, v.few, v.fewSince = now, 0, now
		}
		v.last, v.since, v.refused = is, now, time.Time{}
	}
	if v.problem.Load() == nil && is.same(v.read) || now.Sub(v.refused) < again {
		return
	}
	value, err := v.source.Read()
	if !look(paths).same(is) {
		return // The files changed during the read, so the result may be inconsistent.
	}
	usable, settled, lasts := v.usable(value, err), now.Sub(v.since) >= settles, now.Sub(v.began)
	switch {
	case usable && (settled || !v.loses(value) || v.stays(value, now)):
		v.incomplete = err != nil
		v.use(value, is)
		v.changed(err)
	case !usable && (settled || lasts >= restless) && lasts >= v.source.Patience:
		v.refused = now
		v.fail(Problem{strings.Join(paths, " "), err.Error()})
	}
}

// canReplace reports whether next may replace the current value. An incomplete value may only replace another
// incomplete one, and not if it has lost all entries, because the file is then probably half written.
func (v *Value[T]) usable(next T, err error) bool {
	return err == nil || v.incomplete && Usable(err) && !(v.loses(next) && len(v.source.Entries(next)) == 0)
}

// hasStableEntryCount reports whether the files have had the same number of entries as next for maxUnsettledTime. A
// file that is being written line by line has more at each poll.
func (v *Value[T]) stays(next T, now time.Time) bool {
	n := len(v.source.Entries(next))
	if v.few != 0 && v.few != n {
		v.fewSince = now
	}
	v.few = n
	return now.Sub(v.fewSince) >= restless
}

// dropsEntries reports whether next lacks an entry of the current value. Comparing counts is not enough: a half-written
// file that contains a new entry can have as many entries as the old file.
func (v *Value[T]) loses(next T) bool {
	if v.source.Entries == nil {
		return false
	}
	has := make(map[string]bool)
	for _, entry := range v.source.Entries(next) {
		has[entry] = true
	}
	return slices.ContainsFunc(v.source.Entries(v.Get()), func(entry string) bool { return !has[entry] })
}

// announceChange clears the problem, logs the reload and calls OnChange. The error is nil or an Incomplete.
func (v *Value[T]) changed(err error) {
	v.problem.Store(nil)
	if err == nil {
		v.logger.Info("changed files loaded", "files", strings.Join(v.paths(), " "))
	} else {
		v.warn(err)
	}
	if v.source.Changed != nil {
		v.source.Changed(v.Get())
	}
}

func (v *Value[T]) warn(err error) {
	v.logger.Warn("files seem to lack something; using them as they are", "files", strings.Join(v.source.Paths, " "), "err", err)
}

func (v *Value[T]) fail(p Problem) {
	if was := v.problem.Swap(&p); was == nil || *was != p {
		v.logger.Error("changed files cannot be used; keeping the previous contents", "files", p.Files, "err", p.Text)
	}
}

func (v *Value[T]) failed() *Problem { return v.problem.Load() }

// fileStats maps paths to file metadata. The value is nil for a missing file.
type files map[string]os.FileInfo

func look(paths []string) files {
	seen := make(files, len(paths))
	for _, path := range paths {
		info, err := os.Stat(path)
		if err != nil {
			info = nil
		}
		seen[path] = info
	}
	return seen
}

// unchangedFrom reports whether every file in f has the same identity, size and modification time in before.
func (f files) same(before files) bool {
	for path, is := range f {
		was := before[path]
		if (is == nil) != (was == nil) {
			return false
		}
		if is != nil && !(os.SameFile(is, was) && is.Size() == was.Size() && is.ModTime().Equal(was.ModTime())) {
			return false
		}
	}
	return true
}

// hasPipe reports whether any of the files is a pipe.
func (f files) piped() bool {
	for _, is := range f {
		if is != nil && is.Mode()&os.ModeNamedPipe != 0 {
			return true
		}
	}
	return false
}

// IsPipe reports whether path is a pipe, such as those created by a shell's <(…) and by sops exec-file. A pipe can only
// be read once. After that it is empty, or opening it blocks. A value is therefore never reloaded if any of its files
// is a pipe.
func IsPipe(path string) bool { return look([]string{path}).piped() }

// ReadFile is like os.ReadFile, but fails if the file has more than limit bytes. It does not rely on the size that the
// file system reports.
func ReadFile(path string, limit int64) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }() // The file was only read.
	b, err := io.ReadAll(io.LimitReader(f, limit+1))
	if err == nil && int64(len(b)) > limit {
		err = fmt.Errorf("%s is longer than %d bytes", path, limit)
	}
	if err != nil {
		return nil, err
	}
	return b, nil
}
