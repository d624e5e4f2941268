package envoyrun

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestReloadIsRefusedOnlyIfASiteLosesItsCertificateByAccident(t *testing.T) {
	own := servedNames{Own: []string{"shop.example.org"}}
	automatic := servedNames{Automatic: own.Own}
	other := servedNames{Own: []string{"other.example.org"}}
	unreadable := errors.New("permission denied")
	for name, c := range map[string]struct {
		previous, now servedNames
		fetched       *servedNames // What the watcher has a second later. Nil without --https.
		loadErr       error
		mayBeEmpty    bool
		wantRefusal   bool
	}{
		"unreadable":            {previous: own, now: other, loadErr: unreadable, wantRefusal: true},
		"removed":               {previous: own, now: other},
		"plain to unreadable":   {loadErr: unreadable, wantRefusal: true},
		"before certbot's run":  {loadErr: unreadable, mayBeEmpty: true},
		"--https to unreadable": {previous: automatic, now: other, loadErr: unreadable, wantRefusal: true},
		"to --https too early":  {previous: own, fetched: &servedNames{}, wantRefusal: true},
		"another is unreadable": {previous: own, now: own, loadErr: unreadable},
		"covered by a wildcard": {previous: own, now: servedNames{Own: []string{"*.example.org"}}, loadErr: unreadable},
		"none yet":              {fetched: &servedNames{}},
		"unsaved but fetched":   {previous: automatic, fetched: &automatic},
		"unsaved":               {previous: automatic, fetched: &servedNames{}, wantRefusal: true},
		"--https turned off":    {previous: automatic, now: other},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := &certWatcher{startupLoadErr: c.loadErr}
			w.served.Store(&c.now)
			if c.fetched != nil {
				w.auto = new(autoCerts)
				defer time.AfterFunc(time.Second, func() { w.served.Store(c.fetched) }).Stop()
			}
			if err := w.requireNames(t.Context(), c.previous, c.mayBeEmpty); (err != nil) != c.wantRefusal {
				t.Errorf("%s: got %v, want a refusal: %t", name, err, c.wantRefusal)
			}
		})
	}
}
