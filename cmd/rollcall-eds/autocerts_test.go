package main

import (
	"strings"
	"testing"
)

// Every line has --check or fails before anything starts, so no CA is contacted.
func TestMistakesWithAutomaticHTTPSAreRefused(t *testing.T) {
	const local = "eds --check --joined none --auto-https --acme-directory https://127.0.0.1:1/dir"
	for line, want := range map[string]string{
		local: "requires the fleet's own CA",
		local + " --ip 127.0.0.1 --acme-directory http://127.0.0.1:1/dir": `--acme-directory is "http://127.0.0.1:1/dir": want an https URL`,
		local + " --ip 127.0.0.1 --acme-directory=":                       "--acme-directory is empty",
		local + " --ip 127.0.0.1 --acme-ca " + writeTestFile(t, "text"):   "--acme-ca",
		"envoy bootstrap --https":                                         "use rollcall envoy run",
		"envoy run --check --joined none --https":                         "has joined the fleet",
		"envoy run --check --joined none --https --service shop":          "instead of --service",
	} {
		if _, err := invoke(t, strings.Fields(line)...); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s returns %v, want %q", line, err, want)
		}
	}
}
