// Package reload keeps values that are read from files, and reads them again when the files change. Few
// programs replace a file at once: a template fails half-way, a disk is full, a key follows its certificate.
// So files that lack something count only if that lasts, or not at all, and the last value stays in force.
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
	// settles is how long files that lack an entry, or have a mistake, have to stay the same before they count: a
	// second, less what a look may be early.
	settles = 900 * time.Millisecond

	// restless is how long files may change again and again before they count anyway, if they have as many entries all the
	// time: a right that was taken away must not stay because a program writes the file each second.
	restless = 5 * time.Second

	// again is the time between two reads of files that have a mistake, and do not change: they may be long, but what
	// kept them from being read may also pass.
	again = 5 * time.Second
)

// Incomplete is the error of a read whose value can be used, although the files seem to lack something.
type Incomplete struct{ Err error }

func (i *Incomplete) Error() string { return i.Err.Error() }

// Unwrap returns the cause.
func (i *Incomplete) Unwrap() error { return i.Err }

// Usable reports whether what was read with this error can be used: there is none, or it is Incomplete.
func Usable(err error) bool {
	_, incomplete := errors.AsType[*Incomplete](err)
	return err == nil || incomplete
}

// Source says how a T is read.
type Source[T any] struct {
	Paths   []string
	Named   func(T) []string  // further files, which the value names; nil: none
	Read    func() (T, error) // opens all of these; its error may be Incomplete
	Changed func(T)           // called when another value is in force; nil: nothing is

	// Entries has what must not be lost while a file is written, such as names and keys; nil: nothing. It may have one twice.
	Entries func(T) []string

	// Patience is for how long the files may not fit together before that is a problem; 0: a second.
	Patience time.Duration
}

// Value is a T read from files. Any goroutine may call Get.
type Value[T any] struct {
	source  Source[T]
	logger  *slog.Logger
	current atomic.Pointer[T]
	problem atomic.Pointer[Problem] // nil: none

	// Owned by the goroutine that looks.
	incomplete bool      // the current value is
	read, last files     // when the current value was read, and at the last look
	since      time.Time // when they became what last says
	refused    time.Time // when they were last read as such, and could not be used; zero: they were not
	began      time.Time // the first of the changes between which they did not settle
	few        int       // how many entries they have had since then, while they lack one of the current value; 0: unknown
	fewSince   time.Time // since when they have so many
}

// Follow reads a value, which follows its files as long as f looks at them. With an error it is what Read returned
// until the files can be used.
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

// Get returns the value in force. That of a nil Value is the zero value.
func (v *Value[T]) Get() (value T) {
	if v != nil {
		value = *v.current.Load()
	}
	return value
}

func (v *Value[T]) use(value T, before files) {
	v.current.Store(&value)
	v.read = look(v.paths()) // also of files that only this value names
	maps.Copy(v.read, before)
}

func (v *Value[T]) paths() []string {
	if v.source.Named == nil {
		return v.source.Paths
	}
	return slices.Concat(v.source.Paths, v.source.Named(v.Get()))
}

// look reads the files if they have changed since the current value was read.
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
		return // what was read may not belong together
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

// usable reports whether what was read may replace the current value: it lacks nothing, or that does, too. One
// without any entry is most likely half written.
func (v *Value[T]) usable(next T, err error) bool {
	return err == nil || v.incomplete && Usable(err) && !(v.loses(next) && len(v.source.Entries(next)) == 0)
}

// stays reports whether the files have had as many entries as next for long. One that is written line by line has more each time.
func (v *Value[T]) stays(next T, now time.Time) bool {
	n := len(v.source.Entries(next))
	if v.few != 0 && v.few != n {
		v.fewSince = now
	}
	v.few = n
	return now.Sub(v.fewSince) >= restless
}

// loses reports whether next lacks an entry of the current value. Their number says nothing: one that is written line by
// line, and has a new entry among the others, soon has as many.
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

// changed notes that another value is in force; err is what it lacks.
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

// files are what the file system says of them, by path; nil for one that is missing.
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

// same reports whether the files of f were the same before.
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

// piped reports whether one of the files is a pipe.
func (f files) piped() bool {
	for _, is := range f {
		if is != nil && is.Mode()&os.ModeNamedPipe != 0 {
			return true
		}
	}
	return false
}

// IsPipe reports whether a file is a pipe, as <(…) of a shell and sops exec-file make one. It can be read once: then it is
// empty, or opening it waits for a writer. A value is not followed if one of its files is such.
func IsPipe(path string) bool { return look([]string{path}).piped() }

// ReadFile is os.ReadFile for files of at most limit bytes, whatever the file system
// says of their size.
func ReadFile(path string, limit int64) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }() // only read
	b, err := io.ReadAll(io.LimitReader(f, limit+1))
	if err == nil && int64(len(b)) > limit {
		err = fmt.Errorf("%s is longer than %d bytes", path, limit)
	}
	if err != nil {
		return nil, err
	}
	return b, nil
}
