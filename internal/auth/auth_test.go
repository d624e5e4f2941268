package auth

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/config/reload"
	"github.com/rollcall-fleet/rollcall/internal/config/textfile/textfiletest"
)

func newToken(t testing.TB, id Identity) (token, line string) {
	t.Helper()
	token, line, err := NewToken(id)
	if err != nil {
		t.Fatal(err)
	}
	return token, line
}

func TestOnlyTheTokensOfTheFileAreKnown(t *testing.T) {
	alice, bob := Identity{Name: "alice", Role: Operator}, Identity{Name: "bob", Role: Viewer}
	first, line1 := newToken(t, alice)
	second, line2 := newToken(t, alice)
	third, line3 := newToken(t, bob)
	stranger, _ := newToken(t, alice)
	tokens, err := ParseTokens([]byte("# the team\n\n" + line1 + "\r\n  " + line2 + "\n" + line3))
	if err != nil {
		t.Fatal(err)
	}
	for token, want := range map[string]Identity{
		first: alice, second: alice, third: bob,
		stranger: {}, "": {}, first + "x": {}, first[:len(first)-1]: {}, strings.Fields(line1)[2]: {},
	} {
		if got, ok := tokens.Find(token); got != want || ok != (want != Identity{}) {
			t.Errorf("%q is %v, %v, want %v", token, got, ok, want)
		}
	}
	if strings.Contains(line1, first) || strings.Contains(line1, strings.TrimPrefix(first, tokenPrefix)) {
		t.Error("the line gives the token away")
	}
}

func TestServicesOfARegistrarAreAList(t *testing.T) {
	token, line := newToken(t, Identity{Name: "ci", Role: Registrar, Services: "web, shop"})
	tokens, err := ParseTokens([]byte(line))
	if id, _ := tokens.Find(token); err != nil || id.Services != "web,shop" {
		t.Errorf("%s may register %q, %v", line, id.Services, err)
	}
}

func TestBadTokenFilesAreRefusedWithoutTellingWhatIsInThem(t *testing.T) {
	token, line := newToken(t, Identity{Name: "alice", Role: Viewer})
	hash := strings.Fields(line)[2]
	for file, want := range map[string]string{
		"viewer alice":                                       "line 1: want a role",
		"\nviewer alice " + hash + " x":                      "line 2: want a role",
		"registrar ci " + hash + " web shop":                 "want commas between the services",
		"registrar ci " + hash + ` ""`:                       "the list of a registrar's services is empty",
		"registrar ci " + hash + " ,":                        "the list of a registrar's services is empty",
		"root alice " + hash:                                 `role "root"`,
		"viewer alice " + token:                              "it contains a secret token",
		token + " alice viewer":                              "it contains a secret token",
		"viewer " + token + " alice":                         "it contains a secret token",
		"viewer alice " + hash[:62]:                          "not a SHA-256",
		"viewer alice " + hash + "00":                        "not a SHA-256",
		"viewer al\x01ice " + hash:                           "unprintable",
		"viewer " + strings.Repeat("a", 201) + " " + hash:    "201 bytes",
		line + "\n" + line:                                   "twice",
		line + "\noperator alice " + strings.Repeat("0", 64): "already listed as viewer",
	} {
		_, err := ParseTokens([]byte(file))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: error %v, want %q", file, err, want)
		}
		if err != nil && (strings.Contains(err.Error(), token) || strings.Contains(err.Error(), hash)) {
			t.Errorf("the error gives it away: %v", err)
		}
	}
	if _, _, err := NewToken(Identity{Name: "a b", Role: Viewer}); err == nil {
		t.Error("a name with a space was taken")
	}
}

func TestOperatorPermissionsIncludeViewerPermissions(t *testing.T) {
	for _, tt := range []struct {
		role, want Role
		may        bool
	}{{Viewer, Viewer, true}, {Viewer, Operator, false}, {Operator, Viewer, true}, {Operator, Operator, true}, {"", Viewer, false}, {"", Operator, false}} {
		if got := tt.role.Includes(tt.want); got != tt.may {
			t.Errorf("%q may %q: %v", tt.role, tt.want, got)
		}
	}
}

func request(authorization, commonName string) *http.Request {
	r := httptest.NewRequest(http.MethodGet, "/members", nil)
	if authorization != "" {
		r.Header.Set("Authorization", authorization)
	}
	if commonName != "" {
		cert := &x509.Certificate{Subject: pkix.Name{CommonName: commonName}}
		r.TLS = &tls.ConnectionState{PeerCertificates: []*x509.Certificate{cert}, VerifiedChains: [][]*x509.Certificate{{cert}}}
	}
	return r
}

func TestTokensFollowTheirFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "tokens")
	old, oldLine := newToken(t, Identity{Name: "alice", Role: Operator})
	fresh, freshLine := newToken(t, Identity{Name: "alice", Role: Operator})
	synctest.Test(t, func(t *testing.T) {
		write := func(content string, wait time.Duration) {
			if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
				t.Fatal(err)
			}
			time.Sleep(wait)
		}
		write(oldLine, 0)
		files := &reload.Watcher{Logger: slog.New(slog.DiscardHandler)}
		a, err := New(Options{TokenFile: path, ClientCA: true, Operators: []string{"root"}, Registrars: []string{"shop"}, Files: files})
		if err != nil {
			t.Fatal(err)
		}
		go files.Run(t.Context())
		known := func(r *http.Request, name string, role Role) {
			t.Helper()
			if got, err := a.Identify(r); err != nil || got != (Identity{Name: name, Role: role}) {
				t.Errorf("%v, %v, want %s %s", got, err, name, role)
			}
		}
		unknown := func(r *http.Request) {
			t.Helper()
			if got, err := a.Identify(r); err == nil {
				t.Errorf("%v, want an error", got)
			}
		}
		known(request("Bearer "+old, ""), "alice", Operator)
		unknown(request("Bearer "+fresh, ""))
		write(oldLine+"\n"+freshLine, time.Second)
		known(request("bearer "+old, ""), "alice", Operator)
		known(request("Bearer "+fresh, ""), "alice", Operator)
		write("viewer alice", time.Minute)
		known(request("Bearer "+old, ""), "alice", Operator)
		write(oldLine+"\n"+freshLine, time.Second)
		write(freshLine, 1500*time.Millisecond) // one that was taken back is refused soon
		unknown(request("Bearer "+old, ""))
		known(request("Bearer "+fresh, ""), "alice", Operator)

		unknown(request("Bearer x", "root")) // a valid certificate does not make up for a wrong token
		unknown(request("Basic "+fresh, ""))
		known(request("", "root"), "root", Operator)
		known(request("", "shop"), "shop", Registrar)
		known(request("", "somebody"), "somebody", "")
		known(request("", ""), "", "")
	})
}

func TestLastTokenIsRevokedOnceItsFileStaysEmpty(t *testing.T) {
	token, line := newToken(t, Identity{Name: "alice", Role: Operator})
	for name, empty := range map[string]string{"deleted": "", "commented out": "# " + line} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "tokens")
			synctest.Test(t, func(t *testing.T) {
				write := func(content string) {
					if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
						t.Fatal(err)
					}
				}
				write(line)
				files := &reload.Watcher{Logger: slog.New(slog.DiscardHandler)}
				a, err := New(Options{TokenFile: path, Files: files})
				if err != nil {
					t.Fatal(err)
				}
				go files.Run(t.Context())
				isValidAfter := func(content string, wait time.Duration) bool {
					write(content)
					time.Sleep(wait)
					_, err := a.Identify(request("Bearer "+token, ""))
					return err == nil
				}
				for range 3 {
					if !isValidAfter(empty, 4*time.Second) || !isValidAfter(line, time.Second) {
						t.Fatal("the token is refused while its file is being rewritten")
					}
				}
				if isValidAfter(empty, 6*time.Second) {
					t.Error("the token is still valid")
				}
				if id, _ := a.Identify(request("", "")); id.Role != "" {
					t.Errorf("a client without credentials is %v", id)
				}
				if !isValidAfter(line, time.Second) {
					t.Error("the token is refused after it was added again")
				}
			})
		})
	}
}

func TestEmptyPolicyChangesNothingAndARightThatWasRemovedEndsSoon(t *testing.T) {
	path := filepath.Join(t.TempDir(), "policy.yaml")
	synctest.Test(t, func(t *testing.T) {
		write := func(content string, wait time.Duration) {
			if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
				t.Fatal(err)
			}
			time.Sleep(wait)
		}
		write("a: [users, payments]", 0)
		files := &reload.Watcher{Logger: slog.New(slog.DiscardHandler)}
		policy, err := WatchPolicy(path, files)
		if err != nil {
			t.Fatal(err)
		}
		go files.Run(t.Context())
		for _, step := range []struct {
			content         string
			users, payments bool
		}{{"", true, true}, {"{}", true, true}, {"# no entry", true, true}, {"a: [payments]", false, true}, {"a: []", false, false}} {
			write(step.content, 1500*time.Millisecond)
			if p := policy(); p.Allows("a", "users") != step.users || p.Allows("a", "payments") != step.payments {
				t.Errorf("with %q it reads %+v", step.content, p)
			}
		}
	})
	for _, empty := range []string{"", "{}"} {
		if err := os.WriteFile(path, []byte(empty), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := WatchPolicy(path, &reload.Watcher{Strict: true}); err == nil || !strings.Contains(err.Error(), path+": it has no entries") {
			t.Errorf("a check of %q says %v", empty, err)
		}
	}
}

func TestAPolicySaysWhoReadsWhat(t *testing.T) {
	p, err := parsePolicy([]byte("spiffe://fleet/pay: [payments, users]\nadmin: [\"*\"]\n\"*\": [public]\nnobody: []\n"))
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		id, service string
		want        bool
	}{
		{"spiffe://fleet/pay", "payments", true}, {"spiffe://fleet/pay", "other", false}, {"spiffe://fleet/pay", "public", false}, {"spiffe://fleet/pay", "*", false},
		{"admin", "other", true}, {"admin", "*", true}, {"stranger", "public", true}, {"stranger", "payments", false},
		{"", "public", true}, {"", "payments", false}, {"nobody", "public", false}, {"*", "payments", false},
	} {
		if got := p.Allows(tt.id, tt.service); got != tt.want {
			t.Errorf("%q reads %q: %v", tt.id, tt.service, got)
		}
	}
	for _, bad := range []string{"[]", "a: b", "a: [a/b]", "a: [\"\"]", "a: [1, {}]", "a: [x]\na: [y]", "\x00"} {
		if _, err := parsePolicy([]byte(bad)); err == nil {
			t.Errorf("%q was taken", bad)
		}
	}
}

func TestTokensAndPoliciesAreTheSameHoweverTheirFilesAreSaved(t *testing.T) {
	_, line := newToken(t, Identity{Name: "jürgen", Role: Operator})
	_, other := newToken(t, Identity{Name: "#2", Role: Viewer})
	textfiletest.Check(t, "# the team\n\n"+line+"\n"+other+"\n", func(file string) (Tokens, error) { return ParseTokens([]byte(file)) })
	textfiletest.Check(t, "spiffe://fleet/pay:\n  - payments\n  - büro\n\"*\": [public, users]\n", func(file string) (Policy, error) { return parsePolicy([]byte(file)) })
}

func TestNamesInAPolicyStayAsTheyAreWritten(t *testing.T) {
	p, err := parsePolicy([]byte("no: [on]\n007: [1.10]\n1.10: [007]\ny: [y]\n"))
	for id, service := range map[string]string{"no": "on", "007": "1.10", "1.10": "007", "y": "y"} {
		if err != nil || !p.Allows(id, service) {
			t.Errorf("%s does not read %s: %v", id, service, err)
		}
	}
}

func TestMistakesInAPolicyAreNamedWithTheirLines(t *testing.T) {
	for file, want := range map[string]string{
		"envoy-1: payments":                  `line 1: "envoy-1" must be a list of services, such as envoy-1: [payments, users]`,
		"envoy-1:\n- users\n- pay ments":     `line 3: "envoy-1": service name "pay ments" contains a space`,
		"envoy-1: [users]\nenvoy-1: [users]": `line 2: "envoy-1" is given twice`,
	} {
		if _, err := parsePolicy([]byte(file)); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%q: %v, want %q", file, err, want)
		}
	}
}

func FuzzTokenFile(f *testing.F) {
	_, line := newToken(f, Identity{Name: "alice", Role: Operator})
	for _, seed := range []string{"", "#", line, line + "\n" + line, "viewer a b", "viewer a " + strings.Repeat("0", 64), "\xff \x00 \r\n"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, file []byte) {
		tokens, err := ParseTokens(file)
		if err != nil {
			return
		}
		for _, e := range tokens.list {
			if _, err := ParseRole(string(e.id.Role)); err != nil || checkName(e.id.Name) != nil {
				t.Errorf("let in %+v", e.id)
			}
		}
		if id, ok := tokens.Find(""); ok && !strings.Contains(strings.ToLower(string(file)), "e3b0c44298fc1c149afbf4c8996fb924") {
			t.Errorf("no token at all is %v", id)
		}
	})
}

func FuzzPolicy(f *testing.F) {
	for _, seed := range []string{"a: [b]", `{"a":["*"]}`, "*: [b]", "a: &x [b]\nb: *x", ""} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, file []byte) {
		if p, err := parsePolicy(file); err == nil {
			p.Allows("a", "b")
		}
	})
}

func TestThePolicyOfTheManualIsOne(t *testing.T) {
	manual, err := os.ReadFile("../../docs/security.md")
	if err != nil {
		t.Fatal(err)
	}
	_, rest, found := strings.Cut(string(manual), "```yaml\n")
	file, _, _ := strings.Cut(rest, "```")
	p, err := parsePolicy([]byte(file))
	if !found || err != nil || !p.Allows("spiffe://example.org/envoy-1", "users") || p.Allows("spiffe://example.org/envoy-1", "myservice") || !p.Allows("else", "myservice") || p.Allows("else", "users") {
		t.Errorf("%q is read as %+v, %v", file, p, err)
	}
}
