// Package textfile reads hand-written configuration files in the encodings and line endings that editors, Windows,
// PowerShell and shells produce. Use Normalize for files whose lines are validated individually, and Decode for all
// others.
package textfile

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// LineError is an error at a particular line of a file.
type LineError struct {
	Line int // Starts at 1.
	Err  error
}

func (e *LineError) Error() string { return fmt.Sprintf("line %d: %v", e.Line, e.Err) }

// Unwrap returns the error without the line number.
func (e *LineError) Unwrap() error { return e.Err }

// The byte order mark in UTF-8, big-endian UTF-16 and little-endian UTF-16.
const bom, bomUTF16BE, bomUTF16LE = "\uFEFF", "\xfe\xff", "\xff\xfe"

var newlineReplacer = strings.NewReplacer("\r\n", "\n", "\r", "\n")

// Normalize converts a file to UTF-8 with "\n" line endings. It decodes UTF-16 and removes byte order marks, including
// those left by concatenating files. It never fails: invalid bytes are kept, and Check reports them.
func Normalize(file []byte) []byte {
	bigEndian, isUTF16 := utf16Order(file)
	if !isUTF16 && bytes.IndexByte(file, '\r') < 0 && !bytes.Contains(file, []byte(bom)) {
		return file
	}
	s := string(file)
	if isUTF16 {
		s = fromUTF16(file, bigEndian)
	}
	text := make([]byte, 0, len(s))
	for line := range strings.Lines(newlineReplacer.Replace(s)) {
		text = append(text, strings.TrimLeft(line, bom)...)
	}
	return text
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

var errNUL = errors.New("it has zero bytes: a part of the file is UTF-16, " +
	"as Windows PowerShell appends it, or is binary; save the file as UTF-8")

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

// utf16Order reports whether a file is UTF-16, and its byte order. Without a byte order mark it looks at the first
// character, which is ASCII in all of rollcall's formats. In UTF-16, one of that character's two bytes is therefore
// zero.
func utf16Order(file []byte) (bigEndian, ok bool) {
	switch {
	case len(file) < 2 || len(file)%2 != 0:
		return false, false
	case string(file[:2]) == bomUTF16BE, file[0] == 0 && file[1] != 0:
		return true, true
	case string(file[:2]) == bomUTF16LE, file[0] != 0 && file[1] == 0:
		return false, true
	default:
		return false, false
	}
}

func fromUTF16(file []byte, bigEndian bool) string {
	units := make([]uint16, len(file)/2)
	for i := range units {
		units[i] = uint16(file[2*i]) | uint16(file[2*i+1])<<8
		if bigEndian {
			units[i] = units[i]<<8 | units[i]>>8
		}
	}
	return string(utf16.Decode(units))
}
