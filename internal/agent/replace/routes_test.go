package replace

import (
	"errors"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/agent/containers"
)

// shopWith returns a container of shop with further rollcall labels, each given as FIELD=VALUE.
func shopWith(name string, labels ...string) containers.Info {
	c := containers.Info{ID: name, Name: name, Labels: map[string]string{"rollcall.service": "shop"}}
	for _, label := range labels {
		field, value, _ := strings.Cut(label, "=")
		c.Labels["rollcall."+field] = value
	}
	return c
}

func TestEachDroppedRouteComesWithTheCommandThatRestoresIt(t *testing.T) {
	for _, tt := range []struct{ old, fresh, want string }{
		{"route=shop.example", "route=shpo.example", "rollcall route set shop.example shop"},
		{"route=shop.example", "route=shop.example/api", "rollcall route set shop.example shop"},
		{"route=a.example,b.example/api", "route=a.example", "rollcall route set b.example/api shop"},
		{"route=*.example.org,a.example", "", "rollcall route set '*.example.org' shop && rollcall route set a.example shop"},
		{"admin.port=90 admin.route=a.example", "admin.port=90", "rollcall route set a.example admin"},
		{"route=a.example,b.example", "route=B.example/,a.example,c.example", ""},
		{"", "route=a.example", ""},
	} {
		var out strings.Builder
		r := &replacer{Out: &out}
		r.warnOfDroppedRoutes(shopWith("old", strings.Fields(tt.old)...), shopWith("new", strings.Fields(tt.fresh)...), "[1/1]")
		if _, got, _ := strings.Cut(strings.TrimSpace(out.String()), "EDS server: "); got != tt.want {
			t.Errorf("from %q to %q it prints %q, want the command %q", tt.old, tt.fresh, &out, tt.want)
		}
	}
}

func TestDroppedRouteEndsAnErrorUnlessItsStepWasUndone(t *testing.T) {
	old, fresh := shopWith("old", "route=shop.example"), shopWith("new")
	r := &replacer{Out: t.Output()}
	r.warnOfDroppedRoutes(old, fresh, "[1/1]")
	if err := r.repeatDroppedRoutes(errInterrupted); err.Error() != errInterrupted.Error() {
		t.Errorf("after an undone step, the error is %v", err)
	}
	r.done = []swap{{old, fresh}}
	err := r.repeatDroppedRoutes(ErrUndrained)
	if !errors.Is(err, ErrUndrained) || !strings.HasSuffix(err.Error(), "rollcall route set shop.example shop") {
		t.Errorf("after a completed step, the error is %v", err)
	}
}

func TestDroppedRouteIsShownWithWhatIsClaimedInstead(t *testing.T) {
	old := []containers.Info{shopWith("old", "route=a.test,wiki.test")}
	for label, want := range map[string]string{
		"route=a.test,wkii.test": "drops the route wiki.test and claims wkii.test instead;",
		"route=b.test":           "drops the routes a.test, wiki.test and claims b.test instead;",
		"route=a.test":           "drops the route wiki.test;",
	} {
		if got := findDroppedRoutes(old, shopWith("new", label)).describe(); !strings.HasPrefix(got, want) {
			t.Errorf("with %s, got %q, want %q", label, got, want)
		}
	}
}
