package textfile

import (
	"encoding/binary"
	"errors"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/config/textfile/textfiletest"
)

func TestTextIsTheSameHoweverItIsSaved(t *testing.T) {
	const clean = "# Größe 😀\nshop: [a]\n\n  web: [b]\n"
	windows := strings.ReplaceAll(clean, "\n", "\r\n")
	for name, file := range map[string]string{
		"as it is":                   clean,
		"UTF-8 with a mark":          bom + clean,
		"Windows":                    windows,
		"old Mac":                    strings.ReplaceAll(clean, "\n", "\r"),
		"Windows, UTF-8 with a mark": bom + windows,
		"PowerShell":                 textfiletest.UTF16(bom+windows, binary.LittleEndian),
		"UTF-16, big-endian":         textfiletest.UTF16(bom+clean, binary.BigEndian),
		"two files from PowerShell":  textfiletest.UTF16(bom+"# Größe 😀\r\n"+bom+"shop: [a]\n\n  web: [b]\r\n", binary.LittleEndian),
		"two files with marks":       bom + "# Größe 😀\r\n" + bom + "shop: [a]\n\n  web: [b]\r\n",
		"empty files with marks":     bom + bom + "# Größe 😀\n" + bom + bom + "shop: [a]\n\n  web: [b]\n" + bom + bom,
	} {
		if got, err := Decode([]byte(file)); err != nil || string(got) != clean {
			t.Errorf("%s: %q, %v", name, got, err)
		}
	}
	for _, file := range []string{"", bom, textfiletest.UTF16(bom, binary.LittleEndian), textfiletest.UTF16(bom, binary.BigEndian)} {
		if got, err := Decode([]byte(file)); err != nil || len(got) != 0 {
			t.Errorf("%q: %q, %v, want an empty text", file, got, err)
		}
	}
}

func TestTheLineThatIsNoTextIsNamed(t *testing.T) {
	const secret = "s3cret"
	for file, want := range map[string]string{
		strings.Repeat("near: zone\r\n", 123) + secret + "ma\xdfe":                 "line 124: byte 0xdf is not UTF-8: the file is in another encoding, such as Windows-1252",
		"a\n" + textfiletest.UTF16(secret+"\r\n", binary.LittleEndian):             "line 2: it has zero bytes: the file is binary, is UTF-16 without a byte order mark, or mixes encodings",
		textfiletest.UTF16(bom+"a\nb\n", binary.LittleEndian) + "odd" + secret[:2]: "line 1: it has zero bytes: the file is binary, is UTF-16 without a byte order mark, or mixes encodings",
		"\x1f\x8b\x08\x00" + secret:                                                "line 1: it has zero bytes",
		"a\xc3":                                                                    "line 1: byte 0xc3 is not UTF-8",
	} {
		_, err := Decode([]byte(file))
		if _, ok := errors.AsType[*LineError](err); !ok || !strings.HasPrefix(err.Error(), want) || strings.Contains(err.Error(), secret) {
			t.Errorf("%q: %v, want %q", file, err, want)
		}
	}
}

func TestNoEncodingIsGuessedAndNoByteIsSubstituted(t *testing.T) {
	little := func(s string) string { return textfiletest.UTF16(s, binary.LittleEndian) }
	big := func(s string) string { return textfiletest.UTF16(s, binary.BigEndian) }
	for name, file := range map[string]string{
		"little-endian without a mark":  little("a: b\n"),
		"big-endian without a mark":     big("a: b\n"),
		"invalid UTF-8 after a mark":    bom + "a: \xfc\n",
		"half of a surrogate pair":      little(bom+"a: ") + "\x3d\xd8" + little("b\n"),
		"the other half, big-endian":    big(bom+"a: ") + "\xde\x00" + big("\n"),
		"half a pair and a real U+FFFD": little(bom+"a: \uFFFD") + "\x3d\xd8",
		"cut within a character":        little(bom+"a: b") + "c",
		"UTF-32":                        "\xff\xfe\x00\x00a\x00\x00\x00",
	} {
		if got, err := Decode([]byte(file)); err == nil || !strings.HasSuffix(err.Error(), "save it as UTF-8") {
			t.Errorf("%s: %q, %v, want the advice to save it as UTF-8", name, got, err)
		}
	}
}

func TestReplacementCharacterInAFileIsText(t *testing.T) {
	const clean = "a: \uFFFD\n"
	for _, file := range []string{
		clean, bom + clean, textfiletest.UTF16(bom+clean, binary.LittleEndian), textfiletest.UTF16(bom+clean, binary.BigEndian),
	} {
		if got, err := Decode([]byte(file)); err != nil || string(got) != clean {
			t.Errorf("%q: %q, %v", file, got, err)
		}
	}
}

func TestLinesThatAreTextAreReadBesideOthers(t *testing.T) {
	const file = "# Schl\xfcssel\r\nkey\r\n"
	if got := string(Normalize([]byte(file))); got != "# Schl\xfcssel\nkey\n" {
		t.Errorf("%q", got)
	}
}

func TestLinesOfAFileAreTheSameHoweverItIsSaved(t *testing.T) {
	clean := "# für alle\n\none  # or two\n" + `"in quotes"` + "\n"
	textfiletest.Check(t, clean, func(file string) (lines []string, err error) {
		err = Lines([]byte(file), func(line string) error {
			if !strings.Contains(line, "one") && line != "in quotes" && line != "in\u00a0quotes" {
				return errors.New("unknown")
			}
			lines = append(lines, strings.Join(strings.Fields(WithoutComment(line)), " "))
			return nil
		})
		return lines, err
	})
	err := Lines([]byte("a\n# Schl\xfcssel\nm\xfcll\n"), func(line string) error {
		if line != "a" {
			return errors.New("unknown")
		}
		return nil
	})
	if err == nil || !strings.HasPrefix(err.Error(), "line 3: byte 0xfc is not UTF-8") {
		t.Errorf("%v, want the line and the cause", err)
	}
}

func TestASecretIsOneLine(t *testing.T) {
	textfiletest.Check(t, "https://hooks.example.org/#a\n", func(file string) (string, error) { return Line([]byte(file)) })
	for file, want := range map[string]string{"": "want one line", "a\nb": "want one line", "\"\"": "want one line", "'a b'": "", "a\xfc": "not UTF-8"} {
		if got, err := Line([]byte(file)); (err == nil && want != "") || (err != nil && (want == "" || !strings.Contains(err.Error(), want))) {
			t.Errorf("%q: %q, %v, want %q", file, got, err, want)
		}
	}
}

func FuzzDecode(f *testing.F) {
	for _, s := range []string{"a\r\nb", bom + "a", textfiletest.UTF16(bom+"ä", binary.LittleEndian), textfiletest.UTF16("a\xff", binary.BigEndian), "a\x00", "\n" + bom + bom + "a"} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, file []byte) {
		text, err := Decode(file)
		if err != nil {
			return
		}
		if again, err := Decode(text); err != nil || string(again) != string(text) {
			t.Errorf("%q is read as %q, and that as %q, %v", file, text, again, err)
		}
	})
}
