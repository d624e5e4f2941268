package api

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/fleet"
)

const canaryHost = "/edsservice/myservice/hosts/127.0.0.1:8081"

// asPersonUnlessFile returns the header that attributes a manual change to ann instead of the file's owner.
func asPersonUnlessFile(path string) []string {
	if strings.HasPrefix(path, "/declared/") {
		return nil
	}
	return []string{fleet.ActorHeader, "ann"}
}

func TestWriteWarnsIfAnEndpointsOverrideEndsUnexpectedly(t *testing.T) {
	const (
		patch     = "PATCH " + canaryHost + " "
		exclude   = patch + `{"state":"exclude","reason":"disk"}`
		drain     = patch + drainPatch
		drain10m  = patch + `{"state":"drain","expires_in":"10m"}`
		drain1h   = patch + `{"state":"drain","expires_in":"1h"}`
		undrain   = patch + `{"state":null}`
		weight    = patch + `{"load_balancing_weight":5}`
		weight10m = patch + `{"load_balancing_weight":5,"expires_in":"10m"}`
		selected  = "PATCH /hosts?tag=version=v2 "
		file      = `PUT /declared/ci?force=true {"services":{"myservice":{"hosts":{"127.0.0.1:8081":{"load_balancing_weight":5}}}}}`

		anns      = `exclude by ann, until revoked: disk (host 127.0.0.1:8081 of service "myservice")`
		takenOver = "that state stays, but under your name"
		repeated  = "another operator has already set this"
	)
	byID := "PATCH /edsservice/myservice/hosts/" + memberID.String() + " "
	for name, tt := range map[string]struct {
		annsWrite, actor, write string
		want                    []string
	}{
		"undrain":                   {exclude, "ci", undrain, []string{anns}},
		"delete":                    {exclude, "ci", "DELETE " + canaryHost, []string{anns}},
		"delete under another name": {byID + drainPatch, "ci", "DELETE " + canaryHost, []string{"drain by ann"}},
		"delete all":                {exclude, "ci", "DELETE /overrides?service=myservice", []string{anns}},
		"forced file":               {exclude, "ci", file, []string{anns}},
		"another state":             {exclude, "ci", drain, []string{anns}},
		"temporary drain":           {exclude, "ci", drain10m, []string{anns}},
		"shorter than an exclusion": {patch + `{"state":"exclude","expires_in":"1h"}`, "ci", drain10m, []string{"it now expires in 10m"}},
		"temporary weight":          {exclude, "ci", weight10m, []string{anns}},
		"shorter drain":             {drain1h, "ci", drain10m, []string{"drain by ann"}},
		"force under another name":  {exclude, "ci", byID + `{"state":"force"}`, []string{anns}},
		"force against a selector":  {selected + drainPatch, "ci", patch + `{"state":"force"}`, []string{"drain by ann"}},
		"undrain a selector":        {selected + drainPatch, "ci", selected + `{"state":null}`, []string{"drain by ann"}},
		"own permanent weight":      {weight, "ann", drain10m, nil},
		"own permanent tag":         {patch + `{"tags":{"a":"1"}}`, "ann", patch + `{"tags":{"b":"1"},"expires_in":"1h"}`, nil},
		"lasting exclusion":         {drain10m, "ann", exclude, nil},
		"lasting weight":            {drain10m, "ci", weight, []string{takenOver}},
		"lasting drain":             {drain10m, "ci", drain, []string{takenOver}},

		"same drain":           {drain, "ci", drain, []string{repeated}},
		"same selector":        {selected + drainPatch, "ci", selected + drainPatch, []string{repeated}},
		"same with a reason":   {drain, "ci", patch + `{"state":"drain","reason":"deploy"}`, []string{takenOver}},
		"longer drain":         {drain10m, "ci", drain1h, []string{takenOver}},
		"drain made permanent": {drain10m, "ci", patch + `{"state":"drain","expires_in":null}`, []string{takenOver}},
		"permanent weight":     {exclude, "ci", weight, []string{anns + "; " + takenOver}},

		"drain under another name": {exclude, "ci", byID + `{"state":"drain","expires_in":"10m"}`, nil},
		"named field expires":      {weight, "ann", weight10m, nil},
		"own drain gets an expiry": {drain, "ann", drain10m, nil},
		"own drain is shortened":   {drain1h, "ann", drain10m, nil},
		"own drain is repeated":    {drain1h, "ann", drain, nil},
		"own drain ends":           {drain1h, "ann", undrain, nil},
	} {
		t.Run(name, func(t *testing.T) {
			r := newCanaryRig(t)
			assertEachContains(t, r.previewAndWrite("ann", tt.annsWrite))
			assertEachContains(t, r.previewAndWrite(tt.actor, tt.write), tt.want...)
		})
	}
}

func TestDeletingAnothersDrainHasNoBodyUnlessItWaits(t *testing.T) {
	r := newCanaryRig(t)
	r.mustAs("ann", 200, "PATCH", canaryHost, drainPatch)
	r.mustAs("ci", 204, "DELETE", canaryHost, "")
}

func TestWarningCoversADrainThatArrivesJustBeforeTheTransaction(t *testing.T) {
	r := newCanaryRig(t)
	drain := override.Edit{
		Key:   override.Key{Service: "myservice", Endpoint: "127.0.0.1:8081"},
		Actor: "ann",
		Change: func(override.Override, bool) (override.Override, error) {
			return override.Override{State: override.Drain}, nil
		},
	}
	r.restartWith(func(o *Options) {
		o.Overrides = hookedStore{r.store, func() {
			if _, _, err := r.store.Edit(drain); err != nil {
				t.Error(err)
			}
		}}
	})
	assertEachContains(t, r.warningsOf("ci", "DELETE "+canaryHost, "wait=acked"), "drain by ann")
}

func TestManualChangeUnderTheNameOfAFileWarnsThatApplyMayUndoIt(t *testing.T) {
	const (
		apply   = `PUT /declared/web-1 {"services":{"myservice":{"hosts":{"127.0.0.1:8081":{"load_balancing_weight":5}}}}}`
		weight  = "PATCH " + canaryHost + ` {"load_balancing_weight":5}`
		drain   = "PATCH " + canaryHost + " " + drainPatch
		warning = "the next rollcall apply may undo this change"
	)
	r := newCanaryRig(t)
	r.previewAndWrite("web-1", apply)
	assertEachContains(t, r.previewAndWrite("web-1", weight))
	assertEachContains(t, r.previewAndWrite("web-1", strings.Replace(weight, "8081", "8082", 1)))
	for _, change := range []string{drain, "DELETE " + canaryHost} {
		assertEachContains(t, r.previewAndWrite("web-1", change), warning)
		assertEachContains(t, r.warningsOf("viewer", strings.Replace(apply, "PUT /declared", "POST /diff", 1), ""))
		assertEachContains(t, r.previewAndWrite("web-1", apply))
	}
	assertEachContains(t, r.previewAndWrite("ann", drain))
}

func TestAdviceToRemoveALeftoverOverrideShowsItsExclusion(t *testing.T) {
	r := newCanaryRig(t)
	r.previewAndWrite("ci", `PUT /declared/ci {"services":{"myservice":{"hosts":{"127.0.0.1:8081":{"load_balancing_weight":5}}}}}`)
	r.previewAndWrite("ann", "PATCH "+canaryHost+` {"state":"exclude","reason":"disk"}`)
	assertEachContains(t, r.previewAndWrite("ci", `PUT /declared/ci {"services":{}}`), "exclude by ann, until revoked: disk")
}

func TestApplyingAFileIsLoggedOnlyIfItChangesSomething(t *testing.T) {
	var log strings.Builder
	r := newRig(t)
	r.restartWith(func(o *Options) { o.Logger = slog.New(slog.NewTextHandler(&log, nil)) })
	for range 2 {
		r.mustAs("ci", 200, "PUT", "/declared/ci", `{"services":{"myservice":{"near":"zone"}}}`)
	}
	if strings.Count(log.String(), "declared state applied") != 1 {
		t.Errorf("want one line for two applications of a file, got:\n%s", log.String())
	}
}
