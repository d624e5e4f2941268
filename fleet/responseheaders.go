package fleet

import (
	"errors"
	"fmt"
	"iter"
	"strings"
	"unicode"
	"unicode/utf8"
)

// The limits of the setting "headers". Envoy accepts values of up to 16 KiB, in which each percent sign is doubled.
const (
	maxHeadersBytes = 8 << 10
	maxHeaders      = 50
)

// ResponseHeaders returns the name and value of each header that replaces the application's. An empty value means that
// the header is removed.
func (s HTTPSettings) ResponseHeaders() iter.Seq2[string, string] {
	return func(yield func(name, value string) bool) {
		for line := range strings.Lines(s.Headers) {
			name, value, isHeader := strings.Cut(line, ":")
			if isHeader && !yield(name, strings.TrimSpace(value)) {
				return
			}
		}
	}
}

// parseHeaders validates a list of headers, one on each line. Names and values keep their spelling. Only blank lines and
// the space around a name or a value are dropped.
func parseHeaders(text string) (string, error) {
	var lines []string
	seen := make(map[string]bool)
	for line := range strings.Lines(text) {
		if strings.TrimSpace(line) == "" {
			continue
		}
		name, value, err := parseHeader(strings.TrimSpace(line))
		if err != nil {
			return "", fmt.Errorf("%.60q is not valid: %w", strings.TrimSpace(line), err)
		}
		if seen[strings.ToLower(name)] {
			return "", fmt.Errorf("%.60q is given twice: give it once, with commas between its values", name)
		}
		if len(lines) == maxHeaders {
			return "", fmt.Errorf("has too many items: want at most %d headers", maxHeaders)
		}
		seen[strings.ToLower(name)] = true
		lines = append(lines, strings.TrimSpace(name+": "+value))
	}
	canonical := strings.Join(lines, "\n")
	switch {
	case canonical == "":
		return "", errors.New(`is empty: want at least one header, such as "X-Frame-Options: DENY", or off`)
	case len(canonical) > maxHeadersBytes:
		return "", fmt.Errorf("takes %d bytes: want at most %d", len(canonical), maxHeadersBytes)
	}
	return canonical, nil
}

func parseHeader(line string) (name, value string, err error) {
	name, value, hasColon := strings.Cut(line, ":")
	name, value = strings.TrimSpace(name), strings.TrimSpace(value)
	// A name may begin with a sign, but -Server and +Link are much more likely to be Caddy's syntax.
	isName := name != "" && isAlphanumeric(rune(name[0])) && !strings.ContainsFunc(name, isInvalidHeaderNameChar)
	isUnprintable := func(r rune) bool { return !unicode.IsPrint(r) }
	switch reason := whyReserved(strings.ToLower(name)); {
	case !hasColon || !isName:
		return "", "", errors.New(`want "Name: value", or "Name:" to remove a header; in a file, use a list of quoted strings`)
	case reason != "":
		return "", "", fmt.Errorf("the header %.60s cannot be set or removed, because %s", name, reason)
	case !utf8.ValidString(value) || strings.ContainsFunc(value, isUnprintable):
		return "", "", errors.New("the value has a tab or another unprintable character: leave it out")
	}
	return name, value, nil
}

// isInvalidHeaderNameChar reports whether RFC 9110 forbids r in a token.
func isInvalidHeaderNameChar(r rune) bool {
	return !isAlphanumeric(r) && !strings.ContainsRune("!#$%&'*+-.^_`|~", r)
}

// whyReserved returns why a fixed value for a header would break responses, or "" if it would not. name is in lower
// case.
func whyReserved(name string) string {
	switch name {
	case "connection", "keep-alive", "proxy-connection", "te", "trailer", "transfer-encoding", "upgrade":
		return "it controls the connection"
	case "content-length", "content-type", "content-encoding", "content-range":
		return "it must match each response's body"
	case "set-cookie":
		return "logins and sticky sessions depend on it"
	case "location":
		return "every redirect would lead to the same place"
	case "host":
		return "it belongs in requests"
	}
	if strings.HasPrefix(name, "sec-websocket-") || strings.HasPrefix(name, "grpc-") {
		return "WebSockets or gRPC depend on it"
	}
	return ""
}
