package consul

import (
	"os"
	"regexp"
	"testing"
	"time"
)

func TestProxyOfTheDocsWaitsLongerThanAQueryIsHeld(t *testing.T) {
	const page = "../../../docs/scripting.md"
	b, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	found := regexp.MustCompile(`proxy_read_timeout (\w+);`).FindSubmatch(b)
	if found == nil {
		t.Fatalf("%s has no proxy_read_timeout", page)
	}
	if timeout, err := time.ParseDuration(string(found[1])); err != nil || timeout <= maxWait+maxWait/jitterDivisor {
		t.Errorf("%s: want more than %v, %v", found[0], maxWait+maxWait/jitterDivisor, err)
	}
}

func FuzzQuery(f *testing.F) {
	for _, raw := range []string{"", "passing&index=1798054082848&wait=10m&tag=a%3Db&dc=rollcall", "wait=-5s", "index=18446744073709551616", "passing=x", "filter=Service.Port==80", "a=%zz;b"} {
		f.Add(raw)
	}
	f.Fuzz(func(t *testing.T, raw string) {
		q, err := parseQuery(raw, "rollcall")
		if err != nil {
			return
		}
		if hold := q.blockTimeout(); hold < q.wait || hold <= 0 || hold > maxWait+maxWait/jitterDivisor {
			t.Errorf("%q is held for %v", raw, hold)
		}
		if len(q.tags) > maxTags {
			t.Errorf("%q has %d tags", raw, len(q.tags))
		}
		if q.wait > 10*time.Minute {
			t.Errorf("%q waits %v", raw, q.wait)
		}
	})
}
