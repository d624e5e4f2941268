package textfile

import (
	"bytes"
	"errors"
	"strings"
)

// Lines calls f for each line of a file, with surrounding spaces and quotes removed. It skips empty lines and lines
// that start with "#". The first error from f is returned as a *LineError. If that line is not valid text, the encoding
// error is reported instead.
func Lines(file []byte, f func(line string) error) error {
	n := 0
	for b := range bytes.Lines(Normalize(file)) {
		n++
		line := trimLine(string(b))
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

// WithoutComment removes a trailing comment, for formats in which "#" always starts one.
func WithoutComment(line string) string {
	line, _, _ = strings.Cut(line, "#")
	return trimLine(line)
}

// Line returns the content of a single-line file, such as a secret.
func Line(file []byte) (string, error) {
	line := trimLine(string(Normalize(file)))
	if err := checkLine([]byte(line)); err != nil {
		return "", err
	}
	if line == "" || strings.Contains(line, "\n") {
		return "", errors.New("want one line")
	}
	return line, nil
}

// trimLine removes surrounding spaces, and the quotes that templates and JSON tools leave around a whole line.
func trimLine(line string) string {
	line = strings.TrimSpace(line)
	n := len(line)
	endsMatch := n > 1 && line[0] == line[n-1]
	if endsMatch && (line[0] == '"' || line[0] == '\'') {
		return strings.TrimSpace(line[1 : n-1])
	}
	return line
}
