package consul

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry/registrytest"
)

// withTag is a service with an endpoint that has a tag.
func withTag(name, addr, key, value string) registry.Service {
	s := registrytest.Service(name, addr)
	s.Endpoints[0].Tags = map[string]string{key: value}
	return s
}

// As in Consul; but what is written alike comes first.
func TestNamesAndTagsCountWhateverTheirCase(t *testing.T) {
	inBubble(t, 0, func(t *testing.T, r *fixture) {
		two := withTag("web", "10.0.0.1:80", "version", "Two")
		two.Endpoints = append(two.Endpoints, withTag("web", "10.0.0.2:80", "Version", "Two").Endpoints...)
		r.publish(registrytest.Service("API", "10.0.1.1:80"), registrytest.Service("Api", "10.0.1.2:80"), two)
		for path, want := range map[string]string{
			"/v1/health/service/Web":                  "10.0.0.1 10.0.0.2",
			"/v1/catalog/service/WEB":                 "10.0.0.1 10.0.0.2",
			"/v1/health/service/web?tag=VERSION=two":  "10.0.0.1 10.0.0.2",
			"/v1/health/service/web?tag=version=Two":  "10.0.0.1",
			"/v1/health/service/web?tag=version=Tree": "",
			"/v1/health/service/Api":                  "10.0.1.2",
			"/v1/health/service/api":                  "", // which of both?
		} {
			body := r.get(t.Context(), someone, path).body
			var got []string
			for _, ip := range []string{"10.0.0.1", "10.0.0.2", "10.0.1.1", "10.0.1.2"} {
				if strings.Contains(body, ip) {
					got = append(got, ip)
				}
			}
			if strings.Join(got, " ") != want {
				t.Errorf("%s: %v, want %s", path, got, want)
			}
		}
	})
}

func TestReaderOfANameInAnotherCaseHearsOfTheServiceThatHasIt(t *testing.T) {
	inBubble(t, 0, func(t *testing.T, r *fixture) {
		const path = "/v1/health/service/Web?"
		r.publish(registrytest.Service("web", "10.0.0.1:80"))
		first := r.get(t.Context(), someone, path)
		changes := r.begin(t.Context(), someone, withIndex(path, first.index))
		r.publish(registrytest.Service("web", "10.0.0.2:80"))
		second := <-changes
		if !strings.Contains(second.body, "10.0.0.2") || second.index <= first.index {
			t.Errorf("after a change: %+v", second)
		}
		if list := r.Clients(); len(list) != 1 || len(list[0].Services) != 1 || list[0].Services[0].Name != "web" {
			t.Errorf("the readers are %+v", list)
		}
		changes = r.begin(t.Context(), someone, withIndex(path, second.index))
		r.publish(registrytest.Service("Web", "10.0.1.1:80"), registrytest.Service("web", "10.0.0.2:80"))
		if third := <-changes; !strings.Contains(third.body, "10.0.1.1") || strings.Contains(third.body, "10.0.0.2") || third.after != 0 {
			t.Errorf("once there is a service with this name: %+v", third)
		}
	})
}

// A template of consul-template waits for an index above 0 for each key that it names.
func TestEachKeyIsMissingAsInConsul(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, r *fixture) {
		const key = "/v1/kv/app/log?recurse=&"
		first := r.get(t.Context(), someone, key)
		if first.status != 404 || first.index == 0 || first.body != "" || first.after != 0 {
			t.Errorf("the answer is %+v", first)
		}
		if got := r.get(t.Context(), someone, withIndex(key, first.index+1)); got.after != 0 || got.index != first.index {
			t.Errorf("with the index of another server: %+v", got)
		}
		held := r.begin(t.Context(), someone, withIndex(key+"wait=60000ms&", first.index))
		if got := r.get(t.Context(), someone, withIndex(key, first.index)); got.status != 429 {
			t.Errorf("with too many held: %+v", got)
		}
		r.publish(registrytest.Service("web", "10.0.0.1:80"))
		synctest.Wait()
		if got := <-held; got.status != 404 || got.index != first.index || got.after < time.Minute {
			t.Errorf("the query that is held has %+v", got)
		}
	})
}
