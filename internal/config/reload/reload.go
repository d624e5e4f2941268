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
	settleTime = 900 * time.Millisecond

	// maxUnsettledTime is how long files may keep changing before they are loaded anyway, provided that their number of
	// entries is stable. A revoked permission must not stay active just because a tool rewrites the file every second.
	maxUnsettledTime = 5 * time.Second

	// emptyTime is how long the files of a Source with MayBecomeEmpty must have no entry before that takes effect. It is
	// longer than settleTime, because a shell truncates a file before the command that fills it has started.
	emptyTime = 5 * time.Second

	// retryInterval is how often invalid files are read again while they are unchanged. They may be large, but the
	// cause of the failure may also be temporary.
	retryInterval = 5 * time.Second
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
	Paths      []string
	ExtraPaths func(T) []string  // Returns additional files that the value refers to. Optional.
	Read       func() (T, error) // Reads all the files. It may return an Incomplete error.
	OnChange   func(T)           // Called after a new value becomes active. Optional.

	// Entries lists the items, such as names and keys, that must not be dropped because a file is only partly written.
	// It is optional and may return duplicates.
	Entries func(T) []string

	// MayBecomeEmpty is set if removing the last entry must take effect, although Read returns an Incomplete error for
	// that. It requires Entries.
	MayBecomeEmpty bool

	// GracePeriod is how long the files may be invalid or mismatched before a Problem is reported. Zero means about a
	// second.
	GracePeriod time.Duration

	// Feature is set if serving does not depend on the files, and says what does, such as "notifications". Watch then
	// never fails. Until the files become usable, Get returns the zero value and a Problem is reported.
	Feature string
}

// Value is a T that is reloaded from files. Get is safe for concurrent use.
//
// A Watcher polls the files' metadata. When that changes, the files are read, and one of four things happens:
//   - If the new value keeps every entry of the current one (see Source.Entries), it becomes active at once.
//   - If it lacks an entry, the files may be half written. It becomes active once they have settled, which means that
//     they have not changed for settleTime.
//   - If it has no entry and Source.MayBecomeEmpty is set, it becomes active after emptyTime.
//   - If the files are invalid, the current value stays active, and a Problem is reported once they have settled.
type Value[T any] struct {
	source  Source[T]
	logger  *slog.Logger
	current atomic.Pointer[T]
	problem atomic.Pointer[Problem] // Nil if there is no problem.

	// The remaining fields are owned by the polling goroutine.
	incomplete             bool      // Whether the current value was read with an error that Watch tolerates.
	loadedStats, lastStats fileStats // The files' metadata when the current value was read, and at the last poll.
	changedAt              time.Time // When lastStats last changed.
	rejectedAt             time.Time // When the files in lastStats were last read and rejected. Zero if they were not.
	unsettledSince         time.Time // When the current burst of changes began.
	entryCount             int       // The number of entries last seen in this burst while one was missing. Zero if unknown.
	entryCountSince        time.Time // When entryCount last changed.
	emptySince             time.Time // Since when every read has found no entry. Zero if the last one did, or failed.
}

// Watch reads a value and registers it with watcher, which reloads it when its files change. If Watch returns an error,
// the Value contains whatever Read returned until the files become usable.
func Watch[T any](watcher *Watcher, s Source[T]) (*Value[T], error) {
	now := time.Now()
	v := &Value[T]{
		source:          s,
		logger:          watcher.Logger,
		changedAt:       now,
		unsettledSince:  now,
		entryCountSince: now,
	}
	before := statFiles(s.Paths)
	value, err := s.Read()
	if err != nil && Usable(err) && !watcher.Strict {
		v.warnIncomplete(err)
		v.incomplete, err = true, nil
	}
	v.activate(value, before)
	v.lastStats = v.loadedStats
	switch {
	case err != nil && s.Feature != "":
		v.reportProblem(Problem{Files: strings.Join(v.paths(), " "), Text: err.Error(), Disabled: s.Feature})
		v.incomplete, err = true, nil
	case err != nil:
		v.problem.Store(&Problem{Files: strings.Join(s.Paths, " "), Text: err.Error()})
	}
	watcher.add(v)
	return v, err
}

// Get returns the active value, or the zero value if v is nil or its feature is off.
func (v *Value[T]) Get() (value T) {
	if v != nil && v.disabledFeature() == "" {
		value = *v.current.Load()
	}
	return value
}

// disabledFeature returns Source.Feature until the files have been usable for the first time, and "" from then on.
func (v *Value[T]) disabledFeature() string {
	if p := v.problem.Load(); p != nil {
		return p.Disabled
	}
	return ""
}

// activate makes value the current one. statsBeforeRead is the files' metadata from before the value was read, so that
// a change during the read is noticed by the next poll.
func (v *Value[T]) activate(value T, statsBeforeRead fileStats) {
	v.current.Store(&value)
	v.loadedStats = statFiles(v.paths()) // This includes files that only the new value refers to.
	maps.Copy(v.loadedStats, statsBeforeRead)
}

func (v *Value[T]) paths() []string {
	if v.source.ExtraPaths == nil {
		return v.source.Paths
	}
	return slices.Concat(v.source.Paths, v.source.ExtraPaths(*v.current.Load()))
}

// poll reloads the files if they have changed since the current value was read.
func (v *Value[T]) poll(now time.Time) {
	paths := v.paths()
	stats := statFiles(paths)
	if stats.hasPipe() {
		return
	}
	if !stats.unchangedFrom(v.lastStats) {
		if now.Sub(v.changedAt) >= settleTime { // The files had settled, so this change starts a new burst.
			v.unsettledSince, v.entryCount, v.entryCountSince = now, 0, now
		}
		v.lastStats, v.changedAt, v.rejectedAt = stats, now, time.Time{}
	}
	isUpToDate := v.problem.Load() == nil && stats.unchangedFrom(v.loadedStats)
	wasJustRejected := now.Sub(v.rejectedAt) < retryInterval
	if isUpToDate || wasJustRejected {
		return
	}
	value, err := v.source.Read()
	if !statFiles(paths).unchangedFrom(stats) {
		return // The files changed during the read, so the result may be inconsistent.
	}
	usable := v.canReplace(value, err)
	settled := now.Sub(v.changedAt) >= settleTime
	unsettledFor := now.Sub(v.unsettledSince)
	waitedForWriter := settled || unsettledFor >= maxUnsettledTime
	isEmpty := v.source.MayBecomeEmpty && Usable(err) && len(v.source.Entries(value)) == 0
	if !isEmpty {
		v.emptySince = time.Time{}
	} else if v.emptySince.IsZero() {
		v.emptySince = now
	}
	switch {
	case isEmpty:
		if now.Sub(v.emptySince) >= emptyTime {
			v.replace(value, err, stats)
		}
	case usable:
		// A value that has lost entries is used only if the files have settled, or if they keep changing but their
		// number of entries is stable.
		mayBeHalfWritten := !settled && v.dropsEntries(value)
		if mayBeHalfWritten && !v.trackEntryCount(value, now) {
			return
		}
		v.replace(value, err, stats)
	case !usable && waitedForWriter && unsettledFor >= v.source.GracePeriod:
		// The files have been invalid for too long to assume that a write is still in progress.
		v.rejectedAt = now
		v.reportProblem(Problem{Files: strings.Join(paths, " "), Text: err.Error(), Disabled: v.disabledFeature()})
	}
}

// canReplace reports whether next may replace the current value. An incomplete value may only replace another
// incomplete one, and not if it has lost all entries, because the file is then probably half written.
func (v *Value[T]) canReplace(next T, err error) bool {
	if err == nil {
		return true
	}
	if !v.incomplete || !Usable(err) {
		return false
	}
	lostAllEntries := v.dropsEntries(next) && len(v.source.Entries(next)) == 0
	return !lostAllEntries
}

// trackEntryCount records the number of entries in next, and reports whether the files have had that number for
// maxUnsettledTime. A file that is being written line by line has more at each poll.
func (v *Value[T]) trackEntryCount(next T, now time.Time) bool {
	n := len(v.source.Entries(next))
	if v.entryCount != 0 && v.entryCount != n {
		v.entryCountSince = now
	}
	v.entryCount = n
	return now.Sub(v.entryCountSince) >= maxUnsettledTime
}

// dropsEntries reports whether next lacks an entry of the current value. Comparing counts is not enough: a half-written
// file that contains a new entry can have as many entries as the old file.
func (v *Value[T]) dropsEntries(next T) bool {
	if v.source.Entries == nil {
		return false
	}
	has := make(map[string]bool)
	for _, entry := range v.source.Entries(next) {
		has[entry] = true
	}
	return slices.ContainsFunc(v.source.Entries(v.Get()), func(entry string) bool { return !has[entry] })
}

// replace activates value, clears the problem, logs the reload and calls OnChange. The error is nil or an Incomplete.
func (v *Value[T]) replace(value T, err error, statsBeforeRead fileStats) {
	v.incomplete = err != nil
	v.activate(value, statsBeforeRead)
	v.problem.Store(nil)
	if err == nil {
		v.logger.Info("changed files loaded", "files", strings.Join(v.paths(), " "))
	} else {
		v.warnIncomplete(err)
	}
	if v.source.OnChange != nil {
		v.source.OnChange(v.Get())
	}
}

func (v *Value[T]) warnIncomplete(err error) {
	v.logger.Warn("files appear to be incomplete; using them as they are",
		"files", strings.Join(v.source.Paths, " "), "err", err)
}

func (v *Value[T]) reportProblem(p Problem) {
	if was := v.problem.Swap(&p); was != nil && *was == p {
		return
	}
	if p.Disabled != "" {
		v.logger.Error("files cannot be used; a feature is off until they are fixed",
			"feature", p.Disabled, "files", p.Files, "err", p.Text)
	} else {
		v.logger.Error("changed files cannot be used; keeping the previous contents", "files", p.Files, "err", p.Text)
	}
}

func (v *Value[T]) currentProblem() *Problem { return v.problem.Load() }

// fileStats maps paths to file metadata. The value is nil for a missing file.
type fileStats map[string]os.FileInfo

func statFiles(paths []string) fileStats {
	seen := make(fileStats, len(paths))
	for _, path := range paths {
		info, err := os.Stat(path)
		if err != nil {
			info = nil
		}
		seen[path] = info
	}
	return seen
}

// unchangedFrom reports whether every file still has the identity, size and modification time that it has in the
// earlier stats.
func (f fileStats) unchangedFrom(earlier fileStats) bool {
	for path, current := range f {
		previous := earlier[path]
		if (current == nil) != (previous == nil) {
			return false
		}
		if current == nil {
			continue
		}
		if !os.SameFile(current, previous) || current.Size() != previous.Size() ||
			!current.ModTime().Equal(previous.ModTime()) {
			return false
		}
	}
	return true
}

// hasPipe reports whether any of the files is a pipe.
func (f fileStats) hasPipe() bool {
	for _, info := range f {
		if info != nil && info.Mode()&os.ModeNamedPipe != 0 {
			return true
		}
	}
	return false
}

// IsPipe reports whether path is a pipe, such as those created by a shell's <(…) and by sops exec-file. A pipe can only
// be read once. After that it is empty, or opening it blocks. A value is therefore never reloaded if any of its files
// is a pipe.
func IsPipe(path string) bool { return statFiles([]string{path}).hasPipe() }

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
