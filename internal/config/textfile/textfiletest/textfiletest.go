// Package textfiletest re-encodes a file in the ways that editors, Windows, PowerShell, shells, templates and web pages
// do, and checks that a parser gives the same result for each.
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
	bom               = "\uFEFF" // The byte order mark.
	umlaut            = "ü"
	umlautWindows1252 = "\xfc" // The umlaut in Windows-1252.
)

// Variants returns other encodings of a clean file, by description. Every line of clean must end with "\n".
func Variants(clean string) map[string]string {
	crlf := strings.ReplaceAll(clean, "\n", "\r\n")
	return map[string]string{
		"UTF-8 with a byte order mark": bom + clean,
		"Windows":                      crlf,
		"Notepad":                      bom + crlf,
		"PowerShell":                   UTF16(bom+crlf, binary.LittleEndian),
		"big-endian UTF-16":            UTF16(bom+clean, binary.BigEndian),
		"no last line end":             strings.TrimSuffix(clean, "\n"),
		"empty lines":                  "\n" + clean + "\n \n\t\n",
		"spaces at line ends":          strings.ReplaceAll(clean, "\n", "  \n"),
		"tabs at line ends":            strings.ReplaceAll(clean, "\n", "\t\n"),
		"non-breaking spaces":          strings.ReplaceAll(clean, " ", "\u00a0"),
	}
}

// Check fails the test unless read returns the same result for every variant of a clean file, and rejects UTF-16 without
// a byte order mark. If the file contains "ü", Check also tries Windows-1252, which read may reject with an error that
// gives the line and the cause.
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
	for _, order := range []binary.AppendByteOrder{binary.LittleEndian, binary.BigEndian} {
		if got, err := read(UTF16(clean, order)); err == nil || !strings.Contains(err.Error(), "save it as UTF-8") {
			t.Errorf("%v UTF-16 without a mark is read as %+v, %v, want the advice to save it as UTF-8", order, got, err)
		}
	}
	before, _, found := strings.Cut(clean, umlaut)
	if !found {
		return
	}
	line := fmt.Sprintf("%d: byte 0xfc is not UTF-8", 1+strings.Count(before, "\n"))
	if got, err := read(strings.ReplaceAll(clean, umlaut, umlautWindows1252)); (err == nil &&
		!reflect.DeepEqual(got, want)) || (err != nil && !strings.Contains(err.Error(), line)) {
		t.Errorf("Windows-1252 is read as %+v, %v, want an error with %q", got, err, line)
	}
}

// UTF16 encodes s as UTF-16.
func UTF16(s string, order binary.AppendByteOrder) string {
	b := make([]byte, 0, 2*len(s))
	for _, unit := range utf16.Encode([]rune(s)) {
		b = order.AppendUint16(b, unit)
	}
	return string(b)
}
