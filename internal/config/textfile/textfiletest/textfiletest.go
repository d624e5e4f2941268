// Package textfiletest writes a file again as editors, Windows, PowerShell, shells, templates and web pages save it, and
// checks that a reader takes it for the same.
package textfiletest

import (
	"encoding/binary"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"unicode/utf16"
)

const (
	mark    = "\uFEFF" // byte order mark
	umlaut  = "ü"
	windows = "\xfc" // the same in Windows-1252
)

// Variants returns a clean file, which has "\n" at the end of each line, in other forms.
func Variants(clean string) map[string]string {
	crlf := strings.ReplaceAll(clean, "\n", "\r\n")
	return map[string]string{
		"UTF-8 with a byte order mark": mark + clean,
		"Windows":                      crlf,
		"Notepad":                      mark + crlf,
		"PowerShell":                   UTF16(mark+crlf, binary.LittleEndian),
		"UTF-16 without a mark":        UTF16(clean, binary.LittleEndian),
		"big-endian UTF-16":            UTF16(mark+clean, binary.BigEndian),
		"no last line end":             strings.TrimSuffix(clean, "\n"),
		"empty lines":                  "\n" + clean + "\n \n\t\n",
		"spaces at line ends":          strings.ReplaceAll(clean, "\n", "  \n"),
		"tabs at line ends":            strings.ReplaceAll(clean, "\n", "\t\n"),
		"non-breaking spaces":          strings.ReplaceAll(clean, " ", "\u00a0"),
	}
}

// Check fails the test unless read returns the same for each variant of a clean file. Where that has an ü, it also tries
// Windows-1252, which may be refused with the line and the cause.
func Check[T any](t *testing.T, clean string, read func(file string) (T, error)) {
	t.Helper()
	want, err := read(clean)
	if err != nil {
		t.Fatalf("the clean file: %v", err)
	}
	for name, file := range Variants(clean) {
		if got, err := read(file); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %q is read as %+v, %v, want %+v", name, file, got, err, want)
		}
	}
	before, _, found := strings.Cut(clean, umlaut)
	if !found {
		return
	}
	line := fmt.Sprintf("%d: byte 0xfc is not UTF-8", 1+strings.Count(before, "\n"))
	if got, err := read(strings.ReplaceAll(clean, umlaut, windows)); err == nil && !reflect.DeepEqual(got, want) || err != nil && !strings.Contains(err.Error(), line) {
		t.Errorf("Windows-1252 is read as %+v, %v, want an error with %q", got, err, line)
	}
}

// UTF16 returns a text in UTF-16.
func UTF16(s string, order binary.AppendByteOrder) string {
	b := make([]byte, 0, 2*len(s))
	for _, unit := range utf16.Encode([]rune(s)) {
		b = order.AppendUint16(b, unit)
	}
	return string(b)
}
