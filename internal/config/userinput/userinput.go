// Package userinput parses the values that people type in flags, environment variables and requests: lists, addresses,
// durations and sizes. Errors describe the expected form with an example, and the caller adds the flag's name and
// value.
package userinput

import (
	"errors"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// Unquote removes a pair of quotes around a whole value. A shell would do that, but docker run --env-file and the args
// of a Kubernetes container keep them.
func Unquote(value string) (plain string, quoted bool) {
	startsWithQuote := len(value) >= 2 && (value[0] == '"' || value[0] == '\'')
	if !startsWithQuote {
		return value, false
	}
	inner, ok := strings.CutSuffix(value[1:], value[:1])
	if !ok || strings.Contains(inner, value[:1]) {
		return value, false
	}
	return inner, true
}

// List parses values separated by commas or newlines, and trims the space around each. A value in double quotes may
// contain commas, and "" for a literal quote. An empty string has no values. A trailing comma, which template loops
// often leave, is ignored.
func List(text string) []string {
	values := []string{}
	text = strings.TrimSpace(text)
	for text != "" {
		var value string
		value, text = cutValue(text)
		values = append(values, value)
	}
	return values
}

// cutValue returns the first value of a list and the text after its separator.
func cutValue(text string) (value, rest string) {
	const separators = ",\n"
	text = strings.TrimSpace(text)
	value, rest, ok := cutQuoted(text)
	if !ok {
		end := strings.IndexAny(text, separators)
		if end < 0 {
			return text, ""
		}
		value, rest = strings.TrimSpace(text[:end]), text[end:]
	}
	if rest == "" {
		return value, ""
	}
	return value, rest[1:]
}

// cutQuoted returns the quoted value at the start of text, and the rest starting at the separator. It returns false if
// the quotes do not enclose a whole value.
func cutQuoted(text string) (value, rest string, ok bool) {
	if !strings.HasPrefix(text, `"`) {
		return "", "", false
	}
	var b strings.Builder
	for i := 1; i < len(text); i++ {
		switch {
		case text[i] != '"':
			b.WriteByte(text[i])
		case strings.HasPrefix(text[i+1:], `"`):
			b.WriteByte('"')
			i++
		default:
			rest = strings.TrimLeft(text[i+1:], " \t\r")
			return b.String(), rest, rest == "" || rest[0] == ',' || rest[0] == '\n'
		}
	}
	return "", "", false
}

var daysPattern = regexp.MustCompile(`^([0-9]{1,5})d`)

// Duration parses a Go duration with an optional leading number of days, such as 500ms, 1h30m, 7d or 1d12h.
func Duration(text string) (time.Duration, error) {
	errForm := errors.New("want a duration with its unit, such as 500ms, 10s, 1h30m or 7d")
	var dayPart time.Duration
	rest := strings.ReplaceAll(text, " ", "")
	if m := daysPattern.FindStringSubmatch(rest); m != nil {
		n, _ := strconv.Atoi(m[1]) // The pattern only matches digits.
		dayPart, rest = time.Duration(n)*24*time.Hour, rest[len(m[0]):]
		if rest == "" {
			return dayPart, nil
		}
	}
	timePart, err := time.ParseDuration(rest)
	hasMixedSigns := dayPart > 0 && timePart < 0
	overflows := timePart > math.MaxInt64-dayPart
	if err != nil || hasMixedSigns || overflows {
		return 0, errForm
	}
	return dayPart + timePart, nil
}

var sizeUnits = map[string]int64{
	"": 1, "B": 1, "kB": 1e3, "KB": 1e3, "MB": 1e6, "GB": 1e9, "KiB": 1 << 10, "MiB": 1 << 20, "GiB": 1 << 30,
}

// Size parses a number of bytes, such as 67108864, 64MiB or 64 MB.
func Size(text string) (int64, error) {
	if n, err := strconv.ParseInt(text, 0, 64); err == nil {
		return n, nil
	}
	digits := len(text) - len(strings.TrimLeft(text, "0123456789"))
	n, err := strconv.ParseInt(text[:digits], 10, 64)
	unit, ok := sizeUnits[strings.TrimSpace(text[digits:])]
	if err != nil || !ok || n > math.MaxInt64/unit {
		return 0, errors.New("want a number of bytes, such as 67108864 or 64MiB")
	}
	return n * unit, nil
}
