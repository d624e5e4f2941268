// Package textfile reads hand-written configuration files in the encodings and line endings that editors, Windows,
// PowerShell and shells produce. Use Normalize for files whose lines are validated individually, and Decode for all
// others.
package textfile

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// LineError is an error at a particular line of a file.
type LineError struct {
	Line int // Starts at 1.
	Err  error
}

func (e *LineError) Error() string { return fmt.Sprintf("line %d: %v", e.Line, e.Err) }

// Unwrap returns the error without the line number.
func (e *LineError) Unwrap() error { return e.Err }

const bom = "\uFEFF" // The byte order mark.

var newlineReplacer = strings.NewReplacer("\r\n", "\n", "\r", "\n")

// Normalize converts a file to UTF-8 with "\n" line endings. It decodes UTF-16 that starts with a byte order mark, and
// guesses no other encoding. It removes the marks, including those left by concatenating files. It never fails: invalid
// bytes are kept, and Check reports them.
func Normalize(file []byte) []byte {
	if utf8.Valid(file) && bytes.IndexByte(file, '\r') < 0 && !bytes.Contains(file, []byte(bom)) {
		return file // Every xDS poll passes through here, so plain text is not copied.
	}
	decoded, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), file)
	if err != nil || !isLossless(file, decoded) {
		return file
	}
	text := make([]byte, 0, len(decoded))
	for line := range strings.Lines(newlineReplacer.Replace(string(decoded))) {
		text = append(text, strings.TrimLeft(line, bom)...)
	}
	return text
}

// isLossless reports whether decoded has exactly the content of file. The decoder silently replaces invalid UTF-16 with
// U+FFFD. A valid file may contain that character too, so only encoding the text again tells the two apart.
func isLossless(file, decoded []byte) bool {
	encodesToFile := func(order unicode.Endianness) bool {
		encoded, err := unicode.UTF16(order, unicode.UseBOM).NewEncoder().Bytes(decoded)
		return err == nil && bytes.Equal(encoded, file)
	}
	return bytes.HasSuffix(file, decoded) || encodesToFile(unicode.LittleEndian) || encodesToFile(unicode.BigEndian)
}

// Decode is like Normalize, but returns an error unless the whole file is valid text.
func Decode(file []byte) ([]byte, error) {
	text := Normalize(file)
	return text, Check(text)
}

// Check returns a *LineError for the first line that is not valid text. The error quotes at most one byte, because the
// file may contain secrets.
func Check(text []byte) error {
	n := 0
	for line := range bytes.Lines(text) {
		n++
		if err := checkLine(line); err != nil {
			return &LineError{n, err}
		}
	}
	return nil
}

var errNUL = errors.New("it has zero bytes: the file is binary, is UTF-16 without a byte order mark, " +
	"or mixes encodings, as after PowerShell's >>; save it as UTF-8")

func checkLine(line []byte) error {
	if bytes.IndexByte(line, 0) >= 0 {
		return errNUL
	}
	for i := 0; i < len(line); {
		r, n := utf8.DecodeRune(line[i:])
		if r == utf8.RuneError && n == 1 {
			return fmt.Errorf("byte %#x is not UTF-8: the file is in another encoding, such as Windows-1252; "+
				"save it as UTF-8", line[i])
		}
		i += n
	}
	return nil
}
