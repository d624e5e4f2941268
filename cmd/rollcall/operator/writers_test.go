package operator

import (
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/fleet"
)

func TestUndrainWarnsOnceForEachNameOfTheEndpoint(t *testing.T) {
	r := newTestAPI(t)
	r.typeLine("exclude web 127.0.0.1:8081 --actor bob")
	r.typeLine("drain web " + firstID + " --actor ci --for 1h")
	for _, flags := range []string{" --dry-run", ""} {
		_, stderr := r.typeLine("undrain web " + firstID + flags)
		if strings.Count(stderr, "exclude by bob") != 1 || strings.Count(stderr, "drain by ci") != 1 {
			t.Errorf("undrain%s printed %q, want each override once", flags, stderr)
		}
	}
	if left := r.overrides(); len(left) > 0 {
		t.Errorf("these overrides are left: %+v", left)
	}
}

func TestTemporaryPinCoversTheListUntilItIsRevoked(t *testing.T) {
	r := newTestAPI(t)
	r.typeLine("merge web 127.0.0.1:9000 127.0.0.1:9001")
	r.assertWarning("pin web 127.0.0.1:8081 --for 90m", "")
	r.assertWarning("pin web 127.0.0.1:8082", "the list of web keeps its earlier expiry")
	r.assertWarning("unpin web", "this brings back the permanent list of web")
	r.runSteps(step{"hosts web", 0, "127.0.0.1:9001"})
}

func TestTemporaryFlagNeverRevokesAPermanentOverride(t *testing.T) {
	for _, tt := range []struct{ permanent, temporary, revoke string }{
		{"route set a.test web", "route set a.test other", "route rm a.test"},
		{"merge web 127.0.0.1:9000", "pin web 127.0.0.1:8081", "unpin web"},
		{"split web version=2:0% rest:", "split web version=2:50% rest:", "split web auto"},
		{"set web --sticky", "set web --hold 5s --near off", "undo web --all"},
		{"exclude web 127.0.0.1:8081", "weight web 127.0.0.1:8081 5", "undo web 127.0.0.1:8081"},
		{"exclude web 127.0.0.1:8081", "drain web 127.0.0.1:8081", "undo 127.0.0.1"},
		{"exclude web 127.0.0.1:8081", "drain --tag version=1", "undo --tag version=1"},
	} {
		t.Run(tt.revoke, func(t *testing.T) {
			r := newCanaryAPI(t)
			r.typeLine(tt.revoke + " --temporary --yes --wait")
			r.typeLine(tt.permanent + " --yes --reason lasting")
			want := r.overrides()
			r.typeLine(tt.temporary + " --yes --for 1h --actor bob --reason brief")
			for range 2 {
				r.typeLine(tt.revoke + " --temporary --yes --actor bob --reason done")
				if got := r.overrides(); !reflect.DeepEqual(got, want) {
					t.Fatalf("the overrides are %+v, want %+v", got, want)
				}
			}
		})
	}
}

func TestOverrideThatOutlivesItsFileGetsAWarningButIsNoDifference(t *testing.T) {
	const warning = "route a.test is no longer in the file, but stays because bob has changed it"
	r := newTestAPI(t)
	r.typeLine("apply -f " + r.writeFile("routes: {a.test: web, b.test: web}"))
	r.typeLine("route set a.test other --actor bob")
	r.typeLine("route set c.test other --actor bob")
	file := r.writeFile("routes: {b.test: web}")
	if _, stderr := r.typeLine("diff -f " + file); !strings.Contains(stderr, warning) {
		t.Errorf("diff printed %q, want %q", stderr, warning)
	}
	_, command, _ := strings.Cut(r.assertWarning("apply -f "+file, warning), "to remove it: rollcall ")
	r.typeLine(command)
	r.assertWarning("apply -f "+file, "")
}

func TestExplicitActorGetsAWarningIfTheServerUsesAnotherName(t *testing.T) {
	r := newTestAPI(t)
	authenticated := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		req.Header.Set(fleet.ActorHeader, "web-1")
		r.Config.Handler.ServeHTTP(w, req)
	}))
	t.Cleanup(authenticated.Close)
	drain := "drain web 127.0.0.1:8081 --server " + authenticated.URL
	r.assertWarning(drain+" --actor bob", "--actor bob has no effect, because the EDS server knows you as web-1")
	r.assertWarning(drain+" --actor web-1", "")
	r.assertWarning(drain, "")
}

func TestPinUnderASplitStoresTheEndpointsOwnWeights(t *testing.T) {
	r := newCanaryAPI(t)
	r.typeLine("split web version=2:5% rest:")
	r.typeLine("pin web 127.0.0.1:8081 127.0.0.1:8082")
	r.typeLine("split web auto")
	if hosts := r.overrides()[0].Hosts; len(hosts) != 2 || hosts[0].Tags.Weight != 10 || hosts[1].Tags.Weight != 10 {
		t.Errorf("the pin lists %+v, want two endpoints of weight 10", hosts)
	}
}

func TestTemporaryWeightCannotEndATemporaryStateEarly(t *testing.T) {
	for _, state := range []string{"drain", "exclude", "force"} {
		r := newTestAPI(t)
		r.typeLine(state + " web 127.0.0.1:8081 --for 1h --yes")
		r.runSteps(
			step{"weight web 127.0.0.1:8081 2 --for 3s", 2, "rollcall weight web 127.0.0.1:8081 2 --for 60m; to set"},
			step{"weight web 127.0.0.1:8081 2 --for 60m", 0, state + " weight 2"},
			step{"weight web 127.0.0.1:8081 3", 0, state + " weight 3"},
			step{state + " web 127.0.0.1:8081 --for 1m --yes", 0, state + " weight 3"},
		)
	}
}

func TestTemporaryOverrideDoesNotInheritThePermanentReason(t *testing.T) {
	for permanent, temporary := range map[string]string{
		"route set a.test web":        "route set a.test other",
		"merge web 127.0.0.1:9000":    "pin web 127.0.0.1:8081",
		"weight web 127.0.0.1:8081 2": "drain web 127.0.0.1:8081",
	} {
		r := newTestAPI(t)
		r.typeLine(permanent + " --reason old --yes")
		r.typeLine(temporary + " --for 1h --yes")
		if o := r.overrides()[0]; o.Reason != "" || o.Then == nil || o.Then.Reason != "old" {
			t.Errorf("%s has the reason %q, and is followed by %+v", temporary, o.Reason, o.Then)
		}
	}
}
