package overridejson

import (
	"runtime"
	"strings"
	"testing"
)

// An entry takes 3 bytes in a body and many times that in memory.
func TestDecodingAHugeHostListAllocatesAtMostTenTimesItsSize(t *testing.T) {
	body := []byte(`{"hosts":[` + strings.Repeat(`{},`, 300_000) + `{}]}`)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	_, err := DecodeHosts(body)
	runtime.ReadMemStats(&after)
	if err == nil {
		t.Error("a list of empty hosts was accepted")
	}
	if got := after.TotalAlloc - before.TotalAlloc; got > 10*uint64(len(body)) {
		t.Errorf("decoding allocated %d bytes for a body of %d, want at most ten times as many", got, len(body))
	}
	for body, want := range map[string]string{
		`{"hosts":"a"}`:             "hosts is not a list",
		`{"hosts":{}}`:              "hosts is not a list",
		`{"hosts":null}`:            "hosts is missing",
		`{"hosts":[{"port":"a"}]}`:  "hosts[0].port is not a whole number",
		`{"hosts":[{},{"more":1}]}`: "hosts[1].more is not a field that can be set",
		`{"hosts":[{"prot":1}]}`:    "hosts[0].prot is not a field that can be set: did you mean port?",
		`{"hosts":[{}`:              "the body is not JSON",
	} {
		if _, err := DecodeHosts([]byte(body)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", body, err, want)
		}
	}
}
