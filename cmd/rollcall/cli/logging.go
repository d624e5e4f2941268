package cli

import (
	"io"
	"log/slog"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/rollcall-fleet/rollcall/internal/sys/systemd"
)

// LogFlags are the flags of a command that logs to standard error.
type LogFlags struct {
	level  slog.LevelVar
	format string
}

// Add adds --log-level and --log-format.
func (l *LogFlags) Add(fs *pflag.FlagSet) {
	fs.TextVar(&l.level, "log-level", new(slog.LevelVar), "minimum `level` to log: debug, info, warn or error")
	ChoiceVar(fs, &l.format, "log-format", "text", "log format: text or json", "text", "json")
}

// Logger returns a logger configured by the flags.
func (l *LogFlags) Logger() *slog.Logger {
	if systemd.IsJournal(os.Stderr) {
		return slog.New(systemd.NewHandler(Stderr, l.handler))
	}
	return slog.New(l.handler(Stderr))
}

func (l *LogFlags) handler(w io.Writer) slog.Handler {
	opts := &slog.HandlerOptions{Level: &l.level}
	if l.format == "json" {
		return slog.NewJSONHandler(w, opts)
	}
	return slog.NewTextHandler(w, opts)
}

// withJournalLevel prefixes each line of text with its priority if standard error is the systemd journal.
func withJournalLevel(level slog.Level, text string) string {
	if !systemd.IsJournal(os.Stderr) {
		return text
	}
	prefix := systemd.LevelPrefix(level)
	return prefix + strings.ReplaceAll(text, "\n", "\n"+prefix)
}

// flagLogger returns a logger configured by the flags of c, for use before the command runs.
func flagLogger(c *cobra.Command) *slog.Logger {
	var l LogFlags
	if f := c.Flags().Lookup("log-level"); f != nil {
		// Ignore errors: rollcall envoy run takes Envoy's level names.
		_ = l.level.UnmarshalText([]byte(f.Value.String()))
	}
	if f := c.Flags().Lookup("log-format"); f != nil {
		l.format = f.Value.String()
	}
	return l.Logger()
}
