package probe

import (
	"bytes"
	"net/http"
	"slices"
	"strconv"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// parseSimpleResponse is a fast path that parses the response to a health check without net/http. It returns the status
// code and the process ID in the headers, if any. It only succeeds if b is exactly one HTTP/1.1 response that has a
// Content-Length and keeps the connection open. For anything unusual, ok is false.
func parseSimpleResponse(b []byte) (status int, id uuid.UUID, ok bool) {
	head, body, hasAllHeaders := bytes.Cut(b, []byte("\r\n\r\n"))
	statusLine, rest, _ := bytes.Cut(head, []byte("\r\n"))
	code, isHTTP11 := bytes.CutPrefix(statusLine, []byte("HTTP/1.1 "))
	if !hasAllHeaders || !isHTTP11 || len(code) < 4 || code[3] != ' ' || !isPrintable(code) {
		return 0, uuid.Nil, false
	}
	status = parseDecimal(code[:3])
	if status < 200 || status == http.StatusNoContent || status == http.StatusNotModified {
		return 0, uuid.Nil, false
	}
	length := -1
	for len(rest) > 0 {
		var line []byte
		line, rest, _ = bytes.Cut(rest, []byte("\r\n"))
		name, value, hasColon := bytes.Cut(line, []byte(": "))
		switch {
		case !hasColon || !isSimpleHeader(name, value):
			return 0, uuid.Nil, false
		case isHeader(name, "Content-Length") && length < 0 && len(value) < 4:
			if length = parseDecimal(value); length < 0 {
				return 0, uuid.Nil, false
			}
		case isHeader(name, fleet.IDHeader) && id == uuid.Nil:
			id = parseResponderID(value)
		case isHeader(name, "Content-Length"), isHeader(name, "Transfer-Encoding"),
			isHeader(name, "Connection"), isHeader(name, fleet.IDHeader):
			return 0, uuid.Nil, false
		}
	}
	return status, id, length == len(body)
}

// parseDecimal parses a small unsigned number. It returns -1 if digits is not one.
func parseDecimal(digits []byte) int {
	n, err := strconv.ParseUint(string(digits), 10, 16)
	if err != nil {
		return -1
	}
	return int(n)
}

func isHeader(name []byte, header string) bool { return bytes.EqualFold(name, []byte(header)) }

// isSimpleHeader reports whether a header's name has only letters and dashes, and its value is printable text without a
// leading or trailing space.
func isSimpleHeader(name, value []byte) bool {
	for _, c := range name {
		// Setting the bit 0x20 converts an ASCII letter to lower case.
		if c != '-' && (c|0x20 < 'a' || c|0x20 > 'z') {
			return false
		}
	}
	return len(name) > 0 && len(value) > 0 && value[0] != ' ' && value[len(value)-1] != ' ' && isPrintable(value)
}

func isPrintable(text []byte) bool {
	return !slices.ContainsFunc(text, func(c byte) bool { return c < ' ' || c > '~' })
}
