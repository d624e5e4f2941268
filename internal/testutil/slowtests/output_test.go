package main

import (
	"strings"
	"testing"
)

func TestOutputShowsEveryFailureAndNothingAboutPackagesWithoutTests(t *testing.T) {
	const passing = `
{"Action":"output","Package":"empty","Output":"?   \tempty\t[no test files]\n"}
{"Action":"output","Package":"p","Test":"TestA","Output":"=== RUN   TestA\n"}
{"Action":"skip","Package":"empty"}
{"Action":"output","Package":"p","Test":"TestA","Output":"detail\n"}
{"Action":"output","Package":"p","Test":"TestA","Output":"--- PASS: TestA (0.00s)\n"}
{"Action":"pass","Package":"p","Test":"TestA"}
{"Action":"output","Package":"p","Output":"PASS\n"}
{"Action":"output","Package":"p","Output":"ok  \tp\t(cached)\n"}
{"Action":"pass","Package":"p"}`

	for name, c := range map[string]struct {
		events, want string
		isVerbose    bool
	}{
		"a passing package": {events: passing, want: "ok  \tp\t(cached)\n"},
		"a passing package with -v": {events: passing, isVerbose: true,
			want: "=== RUN   TestA\ndetail\n--- PASS: TestA (0.00s)\nPASS\nok  \tp\t(cached)\n"},
		"a test that fails beside another, and passes when it is repeated": {events: `
{"Action":"output","Package":"p","Test":"TestA","Output":"got 1, want 2\n"}
{"Action":"output","Package":"p","Test":"TestB","Output":"detail\n"}
{"Action":"output","Package":"p","Test":"TestA","Output":"--- FAIL: TestA (0.00s)\n"}
{"Action":"output","Package":"p","Test":"TestB","Output":"--- SKIP: TestB (0.00s)\n"}
{"Action":"output","Package":"p","Test":"TestA","Output":"--- PASS: TestA (0.00s)\n"}
{"Action":"output","Package":"p","Output":"FAIL\tp\t0.1s\n"}
{"Action":"fail","Package":"p"}`,
			want: "=== NAME  TestA\ngot 1, want 2\n--- FAIL: TestA (0.00s)\nFAIL\tp\t0.1s\n"},
		"a panic that is attributed to a test that has passed": {events: `
{"Action":"output","Package":"p","Test":"TestA","Output":"--- PASS: TestA (0.00s)\n"}
{"Action":"output","Package":"p","Test":"TestA","Output":"panic: late\n"}
{"Action":"pass","Package":"p","Test":"TestA"}
{"Action":"fail","Package":"p"}`,
			want: "=== NAME  TestA\npanic: late\n"},
		"a build error": {events: `
{"Action":"build-output","ImportPath":"p","Output":"p.go:3:1: undefined: x\n"}
{"Action":"build-fail","ImportPath":"p"}
{"Action":"output","Package":"p","Output":"FAIL\tp [build failed]\n"}
{"Action":"fail","Package":"p"}`,
			want: "p.go:3:1: undefined: x\nFAIL\tp [build failed]\n"},
		"an interrupted run": {events: `{"Action":"output","Package":"p","Test":"TestA","Output":"=== RUN   TestA\n"}`,
			want: "=== RUN   TestA\n"},
	} {
		t.Run(name, func(t *testing.T) {
			var got strings.Builder
			if err := printOutput(strings.NewReader(c.events), &got, c.isVerbose); err != nil {
				t.Fatal(err)
			}
			if got.String() != c.want {
				t.Errorf("got\n%s\nwant\n%s", &got, c.want)
			}
		})
	}
}
