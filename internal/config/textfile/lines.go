package textfile

import (
	"bytes"
	"errors"
	"strings"
)

// Lines calls f for each line of a file that says something, without spaces and quotes around it. Lines that begin with #
// are comments. It returns a *LineError for the first error of f, or for what is no text in that line.
func Lines(file []byte, f func(line string) error) error {
	n := 0
	for b := range bytes.Lines(Text(file)) {
		n++
		line := plain(string(b))
		if line == "" || line[0] == '#' {
			continue
		}
		if err := f(line); err != nil {
			if e := checkLine([]byte(line)); e != nil {
				err = e
			}
			return &LineError{n, err}
		}
	}
	return nil
}

// WithoutComment returns a line of a file in which a # always begins a comment.
func WithoutComment(line string) string {
	line, _, _ = strings.Cut(line, "#")
	return plain(line)
}

// Line returns the text of a file with one line, such as a secret.
func Line(file []byte) (string, error) {
	line := plain(string(Text(file)))
	if err := checkLine([]byte(line)); err != nil {
		return "", err
	}
	if line == "" || strings.Contains(line, "\n") {
		return "", errors.New("want one line")
	}
	return line, nil
}

// plain removes spaces around a line, and quotes around all of it, as templates and programs that write JSON leave them.
func plain(line string) string {
	line = strings.TrimSpace(line)
	if n := len(line); n > 1 && line[0] == line[n-1] && (line[0] == '"' || line[0] == '\'') {
		return strings.TrimSpace(line[1 : n-1])
	}
	return line
}
