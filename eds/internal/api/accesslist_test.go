package api

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// assertNewPasswords patches wiki, and checks which users the response has a password for.
func (r *rig) assertNewPasswords(query, body string, users ...string) {
	r.Helper()
	var v struct{ Passwords map[string]string }
	if err := json.Unmarshal([]byte(r.must(200, "PATCH", wikiPath+query, body).body), &v); err != nil {
		r.Fatal(err)
	}
	if got := slices.Sorted(maps.Keys(v.Passwords)); !slices.Equal(got, users) {
		r.Errorf("%s%s returns passwords for %q, want %q", body, query, got, users)
	}
}

func TestEachListIsReplacedByItselfAndOnlyNewPasswordsAreReturned(t *testing.T) {
	r := newLoginRig(t)
	r.assertNewPasswords("?dry_run=true", `{"users":["ann"]}`)
	r.assertNewPasswords("", `{"users":["bob","ann"]}`, "ann", "bob")
	r.assertNewPasswords("", `{"users":"ann, bob"}`)
	r.assertNewPasswords("", `{"allow":["192.0.2.7/32","198.51.100.0/24"]}`)
	r.assertNewPasswords("", `{"users":["ann:new","bob","cy"]}`, "ann", "cy")
	r.assertWikiSettings("users (ann, bob, cy) or allow (192.0.2.7, 198.51.100.0/24)")
	r.assertNewPasswords("", `{"users":null}`)
	r.assertWikiSettings("allow (192.0.2.7, 198.51.100.0/24)")
	r.assertWarning("PATCH", wikiPath, loginPatch, "this replaces allow (")
	r.assertWarning("PATCH", wikiPath, `{"users":"ann"}`, "this replaces gate/check")
}

func TestMistakenAccessListsAreRefusedWithTheCommandThatWasMeant(t *testing.T) {
	r := newLoginRig(t)
	r.must(200, "PATCH", wikiPath, `{"users":["ann"]}`)
	var users, networks []string
	for i := range fleet.MaxNetworks + 1 {
		users, networks = append(users, fmt.Sprint("u", i)), append(networks, fmt.Sprintf("10.0.%d.%d", i/256, i%256))
	}
	for body, want := range map[string]string{
		`{"allow":["192.0.2.7","10.1.2.3/8"]}`:     "rollcall set wiki --allow 192.0.2.7,10.0.0.0/8",
		`{"allow":"0.0.0.0/0"}`:                    "rollcall set wiki --forward-auth auto",
		`{"allow":"::/0"}`:                         "would let everyone in",
		`{"allow":"office"}`:                       "is not an address or a network",
		`{"allow":[]}`:                             "rollcall set wiki --allow auto",
		`{"users":""}`:                             "rollcall set wiki --users auto",
		`{"users":null}`:                           "rollcall set wiki --forward-auth auto",
		`{"users":"bob:new"}`:                      "rollcall set wiki --users ann,bob:new",
		`{"users":7}`:                              "not a list of strings",
		`{"users":"ann,ann:new"}`:                  "listed twice",
		`{"users":"ann:hunter2"}`:                  "rollcall generates the passwords",
		`{"users":"ann:$2y$10$hunter2"}`:           "rollcall generates the passwords",
		`{"users":"ann=hunter2"}`:                  "rollcall generates the passwords",
		`{"users":"a\nb"}`:                         "want a name",
		`{"users":"bob","forward_auth":"gate/a"}`:  "a service has one login",
		`{"users":"bob","expires_in":"1h"}`:        "for a limited time",
		`{"forward_auth":"@rollcall/"}`:            "nobody would get in",
		`{"forward_auth":"@rollcall/ann=hunter2"}`: "want NAME=HASH",
		`{"users":"` + strings.Join(users[:fleet.MaxUsers+1], ",") + `"}`: "at most 100 users",
		`{"allow":"` + strings.Join(networks, ",") + `"}`:                 "at most 500 networks",
	} {
		if got := r.must(400, "PATCH", wikiPath, body).body; !strings.Contains(got, want) || strings.Contains(got, "hunter2") {
			t.Errorf("%.80s: got %s, want %q and no password", body, got, want)
		}
	}
	for settings, want := range map[string]string{
		`"users":["bob"]`:        "want NAME=HASH",
		`"users":[]`:             "users is empty",
		`"allow":["10.1.2.3/8"]`: "or the network 10.0.0.0/8",
		`"allow":["192.0.2.7"],"until":"2020-01-01T00:00:00Z"`: "remove until",
	} {
		r.assertRefused("PUT", ownFile, `{"services":{"wiki":{`+settings+`}}}`, want)
	}
	r.assertWikiSettings("users (ann)")
}

func TestNoServiceCanHaveTheNameOfTheBuiltInLogin(t *testing.T) {
	r := newLoginRig(t)
	r.assertRefused("POST", "/edsservice/@rollcall", `{"hosts":[{"ip_address":"127.0.0.1","port":9001}]}`, "is reserved")
}
