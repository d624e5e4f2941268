package fleet

import (
	"encoding/json"
	"fmt"
	"math"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

// longestFields has the longest value of each field that has its own size limit.
var longestFields = map[string]wireMember{
	"v": {Version: FormatVersion},
	"r": {Role: RoleUpstream},
	"t": {Started: time.Date(maxYear, 12, 31, 23, 59, 59, 0, time.UTC).UnixMilli()},
	"n": {Revision: math.MaxUint64},
	"s": {Service: strings.Repeat("s", MaxServiceName)},
	"a": {Addr: netip.AddrPortFrom(netip.MustParseAddr(strings.Repeat("ffff:", 7)+"ffff"), math.MaxUint16).String()},
	"w": {Weight: MaxWeight},
	"g": {Region: strings.Repeat("s", MaxServiceName)},
	"z": {Zone: strings.Repeat("s", MaxServiceName)},
	"c": {Canary: true},
	"h": {Health: Unhealthy},
	"p": {Probe: ProbeNone},
	"o": {OnBehalf: true},
	"i": {Interval: MaxCheck.Milliseconds()},
	"d": {Timeout: MaxCheck.Milliseconds()},
	"b": {Protocol: ProtocolTCPPool},
	"x": {Signed: strings.Repeat("A", signatureFieldSize-len(`,"x":""`))},

	"pc": {PortChoice: PortFixed},
	"lc": {LocalCheck: LocalCheckHTTP},
	"cp": {Project: "shop"},
	"ci": {Implicit: true},
	"sa": {Stopping: (3 * 365 * 24 * time.Hour).Milliseconds()},
	"sp": {wireSettings: wireSettings{StripPrefix: "true"}},
	"in": {wireSettings: wireSettings{Internal: "true"}},
	"st": {wireSettings: wireSettings{Sticky: "true"}},
	"rt": {wireSettings: wireSettings{RequestTimeout: (maxRequestTimeout - time.Millisecond).String()}},
	"ro": {wireSettings: wireSettings{RetryOn: "500" + strings.Repeat(",500", maxRetryStatuses-1)}},
}

func TestDocumentedMetadataFieldSizesMatchTheEncodedSizes(t *testing.T) {
	doc := readWireDoc(t)
	rows := make(map[string]string)
	for _, row := range regexp.MustCompile("(?m)^\\| `([^`]+)` \\|.*\\| ([^|]*) \\| [^|]*\\|$").FindAllStringSubmatch(doc, -1) {
		rows[row[1]] = row[2]
	}
	for _, name := range knownFields {
		want := "the rest"
		if slices.ContainsFunc(httpSettings, func(s HTTPSetting) bool { return s.key == name && s.Kind == SettingSwitch }) {
			want = fmt.Sprint(len(`,"":"true"`) + len(name))
		}
		if w, bounded := longestFields[name]; bounded {
			want = fmt.Sprint(len(`,`) + fieldSize(t, w, name))
		}
		if rows[name] != want {
			t.Errorf("design/wire-formats.md: field %q takes %q, want %q", name, rows[name], want)
		}
		delete(rows, name)
	}
	for name := range rows {
		t.Errorf("design/wire-formats.md has a row for %q, which is not a field", name)
	}
}

// fieldSize returns the encoded size of the named field of w, in bytes.
func fieldSize(t *testing.T, w wireMember, name string) int {
	t.Helper()
	object, err := json.Marshal(w)
	if err != nil {
		t.Fatal(err)
	}
	size := 0
	if err := eachField(object, func(n string, field, _ []byte) error {
		if n == name {
			size = len(field)
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	return size
}

func TestDocsStateCorrectlyHowManyMetadataBytesRemainForUserSettings(t *testing.T) {
	doc := strings.Join(strings.Fields(readWireDoc(t)), " ")
	left := func(addr string, signed bool) int {
		m := Member{Role: RoleUpstream, Started: time.UnixMilli(1_753_000_000_123)}
		m.Endpoint.Addr = netip.MustParseAddrPort(addr)
		b, err := m.worstCase().encode()
		if err != nil {
			t.Fatal(err)
		}
		n := MaxMeta - len(b)
		if signed {
			n -= signatureFieldSize
		}
		return n
	}
	v4, v6 := "255.255.255.255:65535", longestFields["a"].Addr
	for _, want := range []string{
		fmt.Sprintf("IPv4 address leaves %d bytes for the service, locality, tags, health check path and other settings, "+
			"or %d if members sign", left(v4, false), left(v4, true)),
		fmt.Sprintf("IPv6 address leaves %d bytes, or %d with a signature", left(v6, false), left(v6, true)),
	} {
		if !strings.Contains(doc, want) {
			t.Errorf("design/wire-formats.md does not say %q", want)
		}
	}
}

func readWireDoc(t *testing.T) string {
	t.Helper()
	doc, err := os.ReadFile("../design/wire-formats.md")
	if err != nil {
		t.Fatal(err)
	}
	return string(doc)
}
