package override

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

func endpointKey(i int) Key { return Key{Service: "s", Endpoint: fmt.Sprintf("10.0.0.%d:80", i)} }

func edit(k Key, o Override) Edit {
	return Edit{Key: k, Actor: "ann", Change: func(Override, bool) (Override, error) { return o, nil }}
}

func TestBatchOfEditsChangesNothingIfOneEditFails(t *testing.T) {
	s := newStore(t)
	drain(t, s, endpointKey(1), 0)
	before, revision := s.Active()
	failed := errors.New("failed")
	for name, last := range map[string]Edit{
		"a change that fails": {Key: endpointKey(3), Change: func(Override, bool) (Override, error) { return Override{}, failed }},
		"a stale edit":        {Key: endpointKey(3), IfMatch: func(string, string) bool { return false }},
		"an invalid edit":     edit(endpointKey(3), Override{}),
	} {
		edits := []Edit{edit(endpointKey(1), Override{Revoked: true}), edit(endpointKey(2), Override{State: Drain}), last}
		if _, _, err := s.EditAll(edits, nil); err == nil {
			t.Errorf("EditAll accepted %s, want an error", name)
		}
		if now, at := s.Active(); at != revision || !reflect.DeepEqual(now, before) {
			t.Errorf("after %s, revision %d has %+v, want no change", name, at, now)
		}
	}
	if want := "created 10.0.0.1:80"; auditSummary(t, s) != want {
		t.Errorf("the audit log is\n%s\nwant only the first drain", auditSummary(t, s))
	}
}

func TestBatchOfEditsChangesNothingIfItsValidationCallbackFails(t *testing.T) {
	s := newStore(t)
	s.maxActive = 2
	for i := range 4 { // Two active overrides and two tombstones fill the store.
		drain(t, s, endpointKey(i), 0)
		if i < 2 {
			if _, _, err := s.Revoke(endpointKey(i), "ann", "", nil); err != nil {
				t.Fatal(err)
			}
		}
	}
	summary, digest := auditSummary(t, s), s.Digest()
	refused := errors.New("refused")
	edits := []Edit{edit(endpointKey(2), Override{Revoked: true}), edit(endpointKey(9), Override{State: Drain})}
	if _, _, err := s.EditAll(edits, func([]Override) error { return refused }); err != refused {
		t.Errorf("EditAll returned %v, want the check's error", err)
	}
	if s.Digest() != digest || auditSummary(t, s) != summary {
		t.Errorf("the digest or the audit log has changed; the log is\n%s\nwant\n%s", auditSummary(t, s), summary)
	}
}

// The check decides whether the write happens, so it must see exactly the result of that write.
func TestValidationCallbackSeesTheOverridesThatABatchOfEditsWouldProduce(t *testing.T) {
	s := newStore(t)
	rapid.Check(t, func(t *rapid.T) {
		var edits []Edit
		for range rapid.IntRange(1, 5).Draw(t, "edits") {
			k := endpointKey(rapid.IntRange(0, 9).Draw(t, "endpoint"))
			edits = append(edits, edit(k, rapid.SampledFrom([]Override{{State: Drain}, {Weight: 3}, {Revoked: true}}).Draw(t, "override")))
		}
		var seen []Override
		if _, _, err := s.EditAll(edits, func(active []Override) error { seen = active; return nil }); err != nil {
			t.Fatal(err)
		}
		if now, _ := s.Active(); !slices.EqualFunc(now, seen, func(a, b Override) bool { return reflect.DeepEqual(a, b) }) {
			t.Fatalf("the active overrides are %+v\nbut the check saw %+v", now, seen)
		}
	})
}
