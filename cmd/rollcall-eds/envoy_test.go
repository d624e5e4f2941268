package main

import (
	"bytes"
	"io"
	"strings"
	"testing"
)

func TestEnvoyFlagsWithoutAnEffectGetAWarning(t *testing.T) {
	for flags, want := range map[string]string{
		"--dynamic --connect-timeout 3s":              "--connect-timeout has no effect on endpoints with --dynamic",
		"--grpc-web":                                  "--grpc-web has no effect without --dynamic",
		"--refresh-delay 2s":                          "--refresh-delay has no effect without --api rest",
		"--server 127.0.0.1:1":                        "",
		"--acme 127.0.0.1:1 --tls-dir " + t.TempDir(): "--acme has no effect without --redirect",
		"--connect-timeout 3s":                        "",
		"--api rest --refresh-delay 2s":               "",
		"--dynamic --private --access-log --proxy-protocol --grpc-web --trusted-proxies 10.0.0.0/8": "",
	} {
		var said bytes.Buffer
		root := newRoot()
		command := "envoy bootstrap "
		if strings.Contains(flags, "--server") {
			command = "envoy run --check --envoy true " // The program true stands in for Envoy.
		}
		root.SetArgs(strings.Fields(command + flags))
		root.SetOut(io.Discard)
		root.SetErr(&said)
		err := root.ExecuteContext(t.Context())
		if err != nil || !strings.Contains(said.String(), want) || (want == "" && said.Len() > 0) {
			t.Errorf("%s: error %v, output %q, want %q", flags, err, said.String(), want)
		}
	}
}
