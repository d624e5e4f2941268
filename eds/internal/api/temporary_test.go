package api

import (
	"strings"
	"syscall"
	"testing"
	"time"

	"go.etcd.io/bbolt"

	"github.com/rollcall-fleet/rollcall/eds/internal/api/overridejson"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/internal/database"
	"github.com/rollcall-fleet/rollcall/internal/database/databasetest"
)

func TestPatchesOfATemporaryOverrideLeaveThePermanentFields(t *testing.T) {
	const (
		hour           = `,"expires_in":"1h"`
		forever        = `,"expires_in":null`
		exclude, drain = `"state":"exclude"`, `"state":"drain"`
		undrain        = `"state":null`
		weight, other  = `"load_balancing_weight":5`, `"load_balancing_weight":7`
		long, short    = `"request_timeout":"7s"`, `"request_timeout":"1s"`
		login          = `"forward_auth":"gate/x"`
	)
	for name, tt := range map[string]struct {
		patches    []string
		now, later string // The fields that are in effect, and those that are after the expiry.
	}{
		"weight over an exclusion":      {[]string{exclude, weight + hour}, exclude + "," + weight, exclude},
		"exclusion during a weight":     {[]string{weight + hour, exclude}, exclude + "," + weight, exclude},
		"two temporary weights":         {[]string{weight, other + hour, `"load_balancing_weight":9` + hour}, `"load_balancing_weight":9`, weight},
		"undrain uncovers an exclusion": {[]string{exclude, drain + hour, undrain}, exclude, exclude},
		"undrain leaves a weight":       {[]string{weight, drain + hour, undrain}, weight, weight},
		"undrain ends an exclusion":     {[]string{exclude, weight + hour, undrain}, weight, ""},
		"forever for one field":         {[]string{drain + hour, weight + forever}, drain + "," + weight, weight},
		"only an expiry":                {[]string{weight, hour[1:]}, weight, ""},
		"settings":                      {[]string{long, short + `,"hold":"5s"` + hour}, short + `,"hold":"5s"`, long},
		"login ends temporary settings": {[]string{long, short + hour, login + forever}, long + "," + login, long + "," + login},
		"public for a while":            {[]string{`"internal":true`, `"internal":false` + hour}, `"internal":false`, `"internal":true`},
	} {
		t.Run(name, func(t *testing.T) {
			r := newCanaryRig(t)
			path, key := canaryHost, override.Key{Service: "myservice", Endpoint: "127.0.0.1:8081"}
			if first := tt.patches[0]; first == long || strings.Contains(first, "internal") {
				path, key.Endpoint = "/edsservice/myservice", override.SettingsKey
			}
			for _, fields := range tt.patches {
				r.mustMergePatch(200, "PATCH", path, "{"+fields+"}")
			}
			assertFields := func(when string, got *override.Override, fields string) {
				patch, _ := overridejson.DecodePatch([]byte("{" + fields + "}"))
				want, _ := patch.Apply(override.Override{Key: key}, "", time.Now())
				if got == nil {
					got = new(override.Override)
				}
				if !overridejson.HasSamePatchFields(*got, want) {
					t.Errorf("%s, the override is %+v, want %s", when, overridejson.View(*got), fields)
				}
			}
			o, _ := r.store.Get(key.ID())
			assertFields("now", &o, tt.now)
			assertFields("after the expiry", o.Permanent(), tt.later)
		})
	}
}

func TestOnlyAPlainSecondDeleteRevokesThePermanentOverride(t *testing.T) {
	for name, path := range map[string]string{"same name": canaryHost, "another name": hostByID} {
		t.Run(name, func(t *testing.T) {
			r := newCanaryRig(t)
			r.mustMergePatch(200, "PATCH", canaryHost, `{"state":"exclude"}`)
			r.mustMergePatch(200, "PATCH", canaryHost, `{"load_balancing_weight":5,"expires_in":"1h"}`)
			etag := r.must(200, "GET", path, "").header.Get("ETag")
			r.must(204, "DELETE", path, "", "If-Match", etag)
			if again := r.do("DELETE", path, "", "If-Match", etag); again.status/100 != 4 {
				t.Errorf("the repeated request got %d", again.status)
			}
			r.must(204, "DELETE", path+"?temporary=true", "")
			if active, _ := r.store.Active(); len(active) != 1 || active[0].State != override.Exclude || active[0].IsTemporary() {
				t.Fatalf("the overrides are %+v, want the exclusion", active)
			}
			r.must(204, "DELETE", path, "")
			r.must(404, "DELETE", path, "")
		})
	}
}

func TestFileIsUndisturbedByAnothersTemporaryOverride(t *testing.T) {
	const file = `{"routes":{"a.test":"myservice"}}`
	r := newCanaryRig(t)
	r.mustAs("ci", 200, "PUT", "/declared/ci", file)
	exported := r.must(200, "GET", "/declared", "").body
	r.mustAs("ann", 200, "PUT", "/routes/a.test?ahead=true&expires_in=1h", `{"service":"sorry"}`)
	r.mustAs("ci", 200, "PUT", "/declared/ci", file)
	if active, _ := r.store.Active(); !active[0].IsTemporary() || r.must(200, "GET", "/declared", "").body != exported {
		t.Errorf("the route is %+v, want the temporary one, and the permanent one in the export", active[0])
	}
	r.mustAs("ann", 204, "DELETE", "/routes/a.test", "")
	r.mustAs("ci", 200, "PUT", "/declared/ci", `{"routes":{}}`)
	if active, _ := r.store.Active(); len(active) > 0 {
		t.Errorf("the file no longer owns %+v", active)
	}
}

// fillableDisk fails every write once it is full.
type fillableDisk struct {
	database.Transactor
	isFull bool
}

func (d *fillableDisk) Update(fn func(*bbolt.Tx) error) error {
	if d.isFull {
		return syscall.ENOSPC
	}
	return d.Transactor.Update(fn)
}

func TestWriteToAFullDiskSaysSoWithAStatusThatClientsRetry(t *testing.T) {
	disk := &fillableDisk{Transactor: databasetest.New(t)}
	store, err := override.NewStore(disk, override.Options{})
	if err != nil {
		t.Fatal(err)
	}
	disk.isFull = true
	r := newCanaryRig(t)
	r.restartWith(func(o *Options) { o.Overrides = store })
	r.wantProblem(t, r.mustMergePatch(503, "PATCH", canaryHost, drainPatch), 503, "nothing was changed, because the disk")
	if active, _ := store.Active(); len(active) > 0 {
		t.Errorf("the overrides are %+v, want none", active)
	}
	r.registry.guarded = "held" // The guard has been released by the time that the audit log fails.
	r.wantProblem(t, r.do("DELETE", "/guards/held", ""), 500, "is full at this EDS server, which may have made the change")
}

func TestValueThatHasLeftTheFileDoesNotReturnAtAnExpiry(t *testing.T) {
	until := time.Now().Add(time.Hour).UTC().Format(time.RFC3339)
	for name, file := range map[string]string{
		"the file adds an expiry":      `{"routes":{"a.test":{"services":{"myservice":1},"until":"` + until + `"}}}`,
		"the file drops a covered one": `{"routes":{}}`,
	} {
		t.Run(name, func(t *testing.T) {
			r, author := newCanaryRig(t), "ci"
			r.mustAs("ci", 200, "PUT", "/declared/ci", `{"routes":{"a.test":"myservice"}}`)
			if !strings.Contains(file, "until") {
				author = "ann"
				r.mustAs(author, 200, "PUT", "/routes/a.test?ahead=true&expires_in=1h", `{"service":"sorry"}`)
			}
			for range 2 {
				r.mustAs("ci", 200, "PUT", "/declared/ci", file)
				if active, _ := r.store.Active(); len(active) != 1 || active[0].Actor != author || active[0].Permanent() != nil {
					t.Fatalf("the routes are %+v, want only the temporary one by %s", active, author)
				}
			}
		})
	}
}

func TestRevocationOfAnExpiredOverrideStillWaits(t *testing.T) {
	r := newCanaryRig(t)
	r.mustMergePatch(200, "PATCH", canaryHost, `{"state":"drain","expires_in":"1h"}`)
	active, _ := r.store.Active()
	r.must(204, "DELETE", canaryHost, "")
	r.mu.Lock()
	r.behind = []string{"a silent server"}
	r.mu.Unlock()
	for _, target := range []string{"/" + active[0].ID + "?", "/0123456789abcdef?", "?service=myservice&"} {
		got := r.must(200, "DELETE", "/overrides"+target+"temporary=true&wait=acked", "")
		if !strings.Contains(got.body, "a silent server") {
			t.Errorf("DELETE /overrides%s got %s", target, got.body)
		}
	}
}
