package main

import (
	"strings"
	"testing"
)

func TestTestsAreRankedWithoutTheWaitForTheirTurn(t *testing.T) {
	const events = `
{"Action":"attr","Package":"p","Test":"TestQueued","Key":"waited","Value":"1m30s"}
{"Action":"attr","Package":"p","Test":"TestQueued/serial","Key":"waited","Value":"8s"}
{"Action":"pass","Package":"p","Test":"TestQueued/serial","Elapsed":9}
{"Action":"pause","Package":"p","Test":"TestQueued/parallel"}
{"Action":"attr","Package":"p","Test":"TestQueued/parallel","Key":"waited","Value":"4s"}
{"Action":"pass","Package":"p","Test":"TestQueued/parallel","Elapsed":7}
{"Action":"pass","Package":"p","Test":"TestQueued","Elapsed":100}
{"Action":"fail","Package":"p","Test":"TestSlow","Elapsed":20}
{"Action":"fail","Package":"p","Elapsed":120}
`
	const want = `slowest tests:
   20.0 s  p TestSlow
    3.0 s  p TestQueued/parallel
    2.0 s  p TestQueued
1 passed, 1 failed, 0 skipped
`
	var got strings.Builder
	if err := printReport(strings.NewReader(events), &got); err != nil {
		t.Fatal(err)
	}
	if got.String() != want {
		t.Errorf("got\n%s\nwant\n%s", &got, want)
	}
}

func TestLastLineAccountsForEveryFailedPackage(t *testing.T) {
	for name, c := range map[string]struct{ events, want string }{
		"a timeout": {`
{"Action":"run","Package":"p","Test":"TestQuick"}
{"Action":"pass","Package":"p","Test":"TestQuick"}
{"Action":"run","Package":"p","Test":"TestStuck"}
{"Action":"run","Package":"p","Test":"TestStuck/subtest"}
{"Action":"run","Package":"other","Test":"TestSkipped"}
{"Action":"fail","Package":"p"}
{"Action":"skip","Package":"other","Test":"TestSkipped"}
{"Action":"pass","Package":"other"}`, "1 passed, 1 failed, 1 skipped\n"},
		"a build error": {`{"Action":"fail","Package":"p"}`,
			"0 passed, 0 failed, 0 skipped; packages that failed outside a test: 1\n"},
	} {
		t.Run(name, func(t *testing.T) {
			var got strings.Builder
			if err := printReport(strings.NewReader(c.events), &got); err != nil {
				t.Fatal(err)
			}
			if !strings.HasSuffix(got.String(), c.want) {
				t.Errorf("got\n%s\nwant the last line\n%s", &got, c.want)
			}
		})
	}
}
