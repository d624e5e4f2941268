package assignment

import (
	"encoding/hex"
	"slices"
	"strconv"
	"strings"
)

// A version has the form "REVISION-ENDPOINTS-DIGEST":
//   - REVISION identifies the encoding. It is incremented for a change in the encoding that DIGEST does not reflect.
//   - ENDPOINTS is the number of endpoints, excluding those that are leaving.
//   - DIGEST is 64 bits of the SHA-256 of the content.
const (
	encodingRevision = "1"

	digestSize        = 16 // In hexadecimal digits.
	maxRevisionDigits = 3
	maxCountDigits    = 9
)

func makeVersion(endpoints int, digest string) string {
	return encodingRevision + "-" + strconv.Itoa(endpoints) + "-" + digest
}

// ParseVersion parses a version that a client reports. ok is false if it comes from a different control plane.
func ParseVersion(version string) (endpoints int, digest string, ok bool) {
	if len(version) > maxRevisionDigits+maxCountDigits+digestSize+2 {
		return 0, "", false
	}
	parts := strings.Split(version, "-")
	if len(parts) != 3 || !isCount(parts[0], maxRevisionDigits) || !isCount(parts[1], maxCountDigits) {
		return 0, "", false
	}
	if b, err := hex.DecodeString(parts[2]); err != nil || 2*len(b) != digestSize {
		return 0, "", false
	}
	endpoints, err := strconv.Atoi(parts[1])
	return endpoints, parts[2], err == nil
}

func isCount(s string, maxDigits int) bool {
	return s != "" && len(s) <= maxDigits && strings.Trim(s, "0123456789") == ""
}

// CombinedVersion returns a version for several assignments together. A single assignment keeps its own version, so
// that operators see the same version on every transport.
func CombinedVersion(assignments []*Assignment) string {
	if len(assignments) == 1 {
		return assignments[0].Version()
	}
	var b []byte
	total := 0
	// Concatenating the digests is unambiguous, because each has a fixed length and covers the service name.
	for _, a := range assignments {
		endpoints, digest, _ := ParseVersion(a.Version())
		b = append(slices.Grow(b, len(assignments)*digestSize-len(b)), digest...)
		total += endpoints
	}
	return makeVersion(total, shortDigest(b))
}
