package userinput

import (
	"strings"
	"testing"
	"time"
)

func TestQuotesAroundAWholeValueAreTakenOff(t *testing.T) {
	for text, want := range map[string]string{
		`"shop"`: "shop", `'shop'`: "shop", `""`: "", `"a,b"`: "a,b",
		`"`: "", `'it"`: "", `"a","b"`: "", `15"`: "", "": "", "shop": "",
	} {
		got, quoted := Unquote(text)
		if (!quoted && got != text) || (quoted && got != want) || quoted != (want != "" || text == `""`) {
			t.Errorf("%s becomes %s, %v", text, got, quoted)
		}
	}
}

func TestListsAreReadAsPeopleTypeThem(t *testing.T) {
	for text, want := range map[string]string{
		"": "", " ": "", "a": "a", "a,b": "a|b", "a, b": "a|b", " a ,\tb ": "a|b", "a,": "a", "a, b,\n": "a|b", "a,,b": "a||b",
		"a,\n b\n": "a|b", "a\r\nb\r\n": "a|b", "a\n\nb": "a|b",
		`"Doe, Jane", ops`: "Doe, Jane|ops", `"a","b"`: "a|b", `"a", "b" `: "a|b", `""`: "", `"15"""`: `15"`, `" a"`: " a", `"a",`: "a",
		`15",b`: `15"|b`, `"a" b,c`: `"a" b|c`, `"a,b`: `"a|b`,
	} {
		if got := strings.Join(List(text), "|"); got != want {
			t.Errorf("%q: got %s, want %s", text, got, want)
		}
	}
	if len(List("")) != 0 || len(List(`""`)) != 1 || len(List(",")) != 1 {
		t.Error("an empty text has a value, or one in quotes or a comma alone has none")
	}
}

func TestDurationsMayHaveDays(t *testing.T) {
	const day = 24 * time.Hour
	for text, want := range map[string]time.Duration{
		"0": 0, "500ms": 500 * time.Millisecond, "1h30m": 90 * time.Minute, "1h 30m": 90 * time.Minute, "10 s": 10 * time.Second, "-1m": -time.Minute,
		"7d": 7 * day, "1d12h": 36 * time.Hour, "1.5h": 90 * time.Minute,
	} {
		if got, err := Duration(text); got != want || err != nil {
			t.Errorf("%s: got %s, %v, want %s", text, got, err, want)
		}
	}
	for _, text := range []string{"", "10", "soon", "7d5", "1d-1h", "999999d", "99999d9000000h", "5 apples"} {
		if got, err := Duration(text); err == nil || !strings.Contains(err.Error(), "such as 500ms, 10s, 1h30m or 7d") {
			t.Errorf("%s: got %s, %v", text, got, err)
		}
	}
}

func TestSizesMayHaveUnits(t *testing.T) {
	for text, want := range map[string]int64{
		"0": 0, "-1": -1, "65536": 65536, "0x10000": 65536, "64MiB": 64 << 20, "64 MB": 64e6, "512kB": 512e3, "1GiB": 1 << 30, "10B": 10,
	} {
		if got, err := Size(text); got != want || err != nil {
			t.Errorf("%s: got %d, %v, want %d", text, got, err, want)
		}
	}
	for _, text := range []string{"", "MB", "64M", "1.5GB", "much", "9999999999GiB"} {
		if got, err := Size(text); err == nil || !strings.Contains(err.Error(), "such as 67108864 or 64MiB") {
			t.Errorf("%s: got %d, %v", text, got, err)
		}
	}
}

func TestAddressesOfServers(t *testing.T) {
	for _, tt := range []struct {
		text  string
		usual uint16
		host  string
		port  uint16
		err   string
	}{
		{"eds:18000", 0, "eds", 18000, ""},
		{"[fd00::5]:18000", 0, "fd00::5", 18000, ""},
		{"10.0.0.5", 0, "", 0, "want host:port, such as 10.0.0.5:18000"},
		{":18000", 0, "", 0, "want host:port"},
		{"http://eds:80", 0, "", 0, "such as 10.0.0.5:18000, without http://"},
		{"eds:http", 0, "", 0, "want a port from 1 to 65535"},
		{"eds:0", 7946, "", 0, "want a port from 1 to 65535"},
		{"10.0.0.5", 7946, "10.0.0.5", 7946, ""},
		{"fd00::5", 7946, "fd00::5", 7946, ""},
		{"[fd00::5]", 7946, "fd00::5", 7946, ""},
		{"[fd00::5", 7946, "", 0, "want host or host:port"},
		{"eds", 7946, "eds", 7946, ""},
		{"eds:7", 7946, "eds", 7, ""},
		{"", 7946, "", 0, "want host or host:port, such as 10.0.0.5 or 10.0.0.5:7946"},
	} {
		host, port, err := HostPort(tt.text, tt.usual)
		if host != tt.host || port != tt.port || (err == nil) != (tt.err == "") || (err != nil && !strings.Contains(err.Error(), tt.err)) {
			t.Errorf("%q: got %s %d, %v, want %s %d, %s", tt.text, host, port, err, tt.host, tt.port, tt.err)
		}
	}
}

func TestHostOfWhatIsCopiedFromElsewhere(t *testing.T) {
	for text, want := range map[string]string{
		"a.example.com": "a.example.com", "a.example.com:8080": "a.example.com", "https://a.example.com/x": "a.example.com", "https://a.example.com:8443": "a.example.com",
		"10.0.0.5:18000": "10.0.0.5", "fd00::5": "fd00::5", "[fd00::5]": "fd00::5", "[fd00::5]:80": "fd00::5", "*": "*", "*.example.com": "*.example.com", "": "",
	} {
		if got := Host(text); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}
