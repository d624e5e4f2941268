package declared

import (
	"fmt"
	"reflect"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/override/split"
	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
)

var (
	made = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	key  = override.Key{Service: "web", Endpoint: "10.0.0.7:8081"}
)

// drain returns a drain of key that owner has declared and actor has last written.
func drain(owner, actor string) override.Override {
	return override.Override{Key: key, State: override.Drain, Owner: owner, Actor: actor, Since: made, Stamp: replica.Stamp{Wall: 1}}
}

func with(o override.Override, change func(o *override.Override)) override.Override {
	change(&o)
	return o
}

func TestPlanForAnOverridesFileDependsOnTheOwnerAndLastEditorOfEachOverride(t *testing.T) {
	wanted := drain("", "")
	force := func(o *override.Override) { o.State = override.Force }
	revoke := func(o *override.Override) { o.Revoked, o.State = true, "" }
	ramp := func(o *override.Override) {
		o.Key.Endpoint, o.State = override.SplitKey, ""
		o.Split = &split.Split{Tag: "version", Groups: []split.Group{{Value: "2"}}, Ramp: &split.Ramp{Steps: []split.Step{{Share: 100}}}}
	}
	type want struct{ apply, force, imports string } // Each is "same", "left", "", an action or "conflict".
	for name, tt := range map[string]struct {
		current *override.Override // Nil if the store has no such override.
		wanted  *override.Override // Nil if the override is not in the file.
		want    want
	}{
		"nothing exists":                          {nil, &wanted, want{"create", "create", ""}},
		"as declared":                             {new(drain("ci", "ci")), &wanted, want{"same", "same", "same"}},
		"declared with another state":             {new(with(drain("ci", "ci"), force)), &wanted, want{"change", "change", ""}},
		"declared for another reason":             {new(with(drain("ci", "ci"), func(o *override.Override) { o.Reason = "disk" })), &wanted, want{"change", "change", ""}},
		"declared with an expiry time":            {new(with(drain("ci", "ci"), func(o *override.Override) { o.Until = made.Add(time.Hour) })), &wanted, want{"change", "change", ""}},
		"no longer in the file":                   {new(drain("ci", "ci")), nil, want{"revoke", "revoke", ""}},
		"made by hand by the owner":               {new(drain("", "ci")), &wanted, want{"take", "take", "take"}},
		"made by hand, and not in the file":       {new(drain("", "ci")), nil, want{}},
		"changed by hand by the owner":            {new(with(drain("ci", "ci"), force)), &wanted, want{"change", "change", ""}},
		"another actor's, and identical":          {new(drain("", "ann")), &wanted, want{"same", "take", "take"}},
		"another actor's, and different":          {new(with(drain("", "ann"), force)), &wanted, want{"conflict", "change", ""}},
		"another actor's, and not in the file":    {new(drain("", "ann")), nil, want{}},
		"changed by another actor":                {new(with(drain("ci", "ann"), force)), &wanted, want{"conflict", "change", ""}},
		"changed by another, and not in the file": {new(drain("ci", "ann")), nil, want{"left", "left", ""}},
		"revoked by another actor":                {new(with(drain("ci", "ann"), revoke)), &wanted, want{"conflict", "create", ""}},
		"another actor's, and revoked":            {new(with(drain("", "ann"), revoke)), &wanted, want{"create", "create", ""}},
		"revoked by the owner":                    {new(with(drain("ci", "ci"), revoke)), &wanted, want{"create", "create", ""}},
		"revoked by a different owner":            {new(with(drain("ops", "ops"), revoke)), &wanted, want{"create", "create", ""}},
		"another actor's ramp is not restarted":   {new(with(drain("", "ann"), ramp)), new(with(wanted, ramp)), want{"same", "same", "same"}},
	} {
		for mode, want := range []string{Apply: tt.want.apply, Force: tt.want.force, Import: tt.want.imports} {
			in := Input{Owner: "ci", Mode: Mode(mode), Newest: func(override.Key) (o override.Override) { return o }}
			if tt.wanted != nil {
				in.Wanted = []override.Override{*tt.wanted}
			}
			if tt.current != nil && tt.current.Revoked {
				in.Newest = func(override.Key) override.Override { return *tt.current }
			} else if tt.current != nil {
				in.Active = []override.Override{*tt.current}
			}
			if got := outcome(New(in)); got != want {
				t.Errorf("%s, mode %d: the outcome is %q, want %q", name, mode, got, want)
			}
		}
	}
}

// outcome summarizes a plan for a single override in one word.
func outcome(p Plan) string {
	switch {
	case len(p.LeftBehind) == 1 && len(p.Steps)+len(p.Conflicts)+p.Unchanged == 0:
		return "left"
	case len(p.Steps) == 1:
		return string(p.Steps[0].Action)
	case len(p.Conflicts) == 1:
		return "conflict"
	case p.Unchanged == 1:
		return "same"
	case !reflect.DeepEqual(p, Plan{Owned: p.Owned, Skipped: p.Skipped}):
		return fmt.Sprintf("%+v", p)
	}
	return ""
}

func TestETagChangesWhenAnyOverrideChanges(t *testing.T) {
	a, b := drain("ci", "ci"), with(drain("ci", "ci"), func(o *override.Override) { o.Endpoint, o.ID = "10.0.0.8:8081", "b" })
	tags := make(map[string]bool)
	for _, state := range [][]override.Override{nil, {a}, {b}, {a, b}, {with(a, func(o *override.Override) { o.Stamp.Wall++ })}} {
		tags[ETag(state)] = true
	}
	if len(tags) != 5 || !tags[""] {
		t.Errorf("the ETags are %v, want 5 different ones, including the empty string", tags)
	}
	if first, again := ETag([]override.Override{a}), ETag([]override.Override{a}); first != again {
		t.Error("the same state has two different ETags")
	}
}

func TestApplyingAnOverridesFileKeepsUnknownSettingsFromANewerRelease(t *testing.T) {
	wanted := override.Override{Service: "shop", Endpoint: override.SettingsKey,
		Sticky: "true"}
	current := wanted
	current.Owner, current.Actor, current.Extra = "ci", "ci", map[string]string{"max_body": "1MB"}
	in := Input{Owner: "ci", Wanted: []override.Override{wanted}, Active: []override.Override{current}}
	if plan := New(in); plan.Unchanged != 1 {
		t.Errorf("the plan for an unchanged file is %+v, want 1 unchanged override", plan)
	}
	in.Wanted[0].Compress = "true"
	if got, err := New(in).Edits("ci")[0].Change(current, true); err != nil || got.Extra["max_body"] == "" || !got.Compresses() {
		t.Errorf("the changed override is %+v (%v), want both max_body and compress", got, err)
	}
}
