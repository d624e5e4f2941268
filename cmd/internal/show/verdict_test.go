package show

import (
	"strconv"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
)

func finding(kind, service, name, because, command, then string) client.Seen {
	return client.Seen{Kind: kind, Service: service, Name: name, Because: because, Command: command, Then: then, Text: strings.TrimSpace(service+" "+name) + " is wrong"}
}

func TestFirstLineOfAVerdictSaysWhatIsWrong(t *testing.T) {
	zone := finding("zone", "", "b", "", "rollcall hosts", "")
	for _, tt := range []struct {
		name string
		v    client.Verdict
		want string // the lines before the counts
	}{
		{"all is well", client.Verdict{}, "all is well\n"},
		{"something is down that needs no action", client.Verdict{EndpointsDown: new(true), Notes: []client.Seen{finding("part", "web", "", "", "rollcall hosts web", "")}},
			"no problem, but endpoints are down: see the notes\nnotes\n  web is wrong\n    → rollcall hosts web\n"},
		{"a 0.10.0 server does not say what its notes mean", client.Verdict{Notes: []client.Seen{finding("part", "web", "", "", "", "")}},
			"no problem, but endpoints are down: see the notes\nnotes\n  web is wrong\n"},
		{"a note of what a problem says", client.Verdict{Problems: []client.Seen{zone}, Notes: []client.Seen{finding("lost", "web", "10.0.0.1:80", "zone b", "", "")}},
			"problem: b is wrong → rollcall hosts\n"},
		{"more follows from a problem than is named", client.Verdict{Problems: []client.Seen{
			zone, finding("part", "cart", "", "zone b", "", ""), {Kind: "part", Because: "zone b", Text: "7 more services have lost a third"},
		}}, "problem: b is wrong → rollcall hosts\n    affects: cart\n    and 7 more services have lost a third\n"},
		{"a site is down because of a problem", client.Verdict{Victims: []client.Victim{{Name: "a.test", Harm: client.HarmDown}}, Problems: []client.Seen{zone, finding("site_down", "web", "a.test", "zone b", "", "")}},
			"problem: a.test is down\n\n  b is wrong\n    → rollcall hosts\n    and web a.test is wrong\n"},
		{"callers suffer from a problem of their service", client.Verdict{Victims: []client.Victim{{Name: "web", Harm: client.HarmErrors}}, Problems: []client.Seen{
			finding("lying", "web", "", "", "", ""),
			{Service: "web", Because: "lying web", Harm: client.HarmErrors, Text: "53 of 60 fail"},
		}}, "problem: requests to web fail\n\n  web is wrong\n    and 53 of 60 fail\n"},
		{"two problems, one of which causes others", client.Verdict{Problems: []client.Seen{
			zone, finding("part", "cart", "", "zone b", "", ""), finding("failing", "cart", "", "zone b", "", ""), finding("silent", "", "10.0.0.2:7946", "zone b", "", ""),
			finding("pin", "web", "", "", "rollcall hosts web", "rollcall unpin web"),
		}}, "2 problems, the first: b is wrong → rollcall hosts\n    affects: cart, 10.0.0.2:7946\n  web is wrong\n    → rollcall hosts web\n    → rollcall unpin web\n"},
	} {
		var b strings.Builder
		if err := Verdict(&b, tt.v, VerdictOptions{}); err != nil {
			t.Fatal(err)
		}
		if got, _, _ := strings.Cut(b.String(), "\nservices "); got != tt.want {
			t.Errorf("%s:\n%s\nwant\n%s", tt.name, got, tt.want)
		}
	}
}

func TestVerdictSaysIfTheEnvoysOfAServerAreNotCounted(t *testing.T) {
	for want, tt := range map[string]struct {
		connected                  int
		otherAnswered, isOneServer bool
	}{
		"0, 0 behind, 0 refusing":                               {otherAnswered: true},
		"unknown: none at this server":                          {otherAnswered: true, isOneServer: true},
		"unknown: none at the servers that answered":            {},
		"2, 0 behind, 0 refusing, at the servers that answered": {connected: 2},
	} {
		var v client.Verdict
		v.Clients.Connected = tt.connected
		v.Servers = []client.Peer{{Address: "10.0.0.2:7946", Reached: tt.otherAnswered}}
		var b strings.Builder
		if err := Verdict(&b, v, VerdictOptions{IsOneServer: tt.isOneServer}); err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(b.String(), "Envoys     "+want+"\n") {
			t.Errorf("%s lacks %q", b.String(), want)
		}
	}
}

func TestVerdictCountsEachSilentServerOnce(t *testing.T) {
	var v client.Verdict
	v.Servers = []client.Peer{
		{Address: "10.0.0.2:7946", Reached: true},
		{Address: "10.0.0.3:7946"},
		{Address: "10.0.0.4:7946"}, // It is remembered from before a restart, and so was not asked.
	}
	v.Unheard = []client.Server{{Address: "10.0.0.3:7946"}}
	var b strings.Builder
	if err := Verdict(&b, v, VerdictOptions{}); err != nil {
		t.Fatal(err)
	}
	if want := "3 others, 2 of which did not answer\n"; !strings.Contains(b.String(), want) {
		t.Errorf("%s lacks %q", b.String(), want)
	}
}

func TestExplanationAndEndingOfAnOutageArePrintedOnce(t *testing.T) {
	const retire = "rollcall retire web"
	v := client.Verdict{Problems: []client.Seen{
		{Kind: "empty", Service: "web", Text: "web is empty; it shut down", IfIntended: retire},
		{Kind: "site_down", Service: "web", Name: "a.test", Because: "empty web", Text: "a.test is down; it shut down", IfIntended: retire},
	}, Victims: []client.Victim{{Name: "a.test", Harm: client.HarmDown}}}
	for i := range maxEndingsListed + 1 {
		v.Notes = append(v.Notes, client.Seen{IfIntended: "rollcall dismiss envoy " + strconv.Itoa(i)})
	}
	var b strings.Builder
	if err := Verdict(&b, v, VerdictOptions{}); err != nil {
		t.Fatal(err)
	}
	body, footer, _ := strings.Cut(b.String(), "\ndismiss  ")
	if !strings.HasPrefix(body, "problem: a.test is down\n\n  web is empty; it shut down\n    and a.test is down\n") || strings.Contains(body, retire) {
		t.Errorf("the status is:\n%s", body)
	}
	if strings.Count(footer, retire+"\n") != 1 || !strings.Contains(footer, "envoy 0\n") || !strings.Contains(footer, "and 2 more") {
		t.Errorf("the footer is:\n%s", footer)
	}
}

func TestEffectsDoNotRepeatAnExplanationThatTheirCauseLacks(t *testing.T) {
	groups := groupByCause([]client.Seen{
		{Kind: "pinned", Service: "web", Text: "web is pinned"},
		{Kind: "site_down", Service: "web", Because: "pinned web", Text: "a.test is down; it shut down"},
		{Kind: "site_down", Service: "web", Because: "pinned web", Text: "b.test is down; it shut down"},
	}, nil)
	if got := strings.Join(groups[0].summaries, "\n"); got != "a.test is down; it shut down\nb.test is down" {
		t.Errorf("the effects are:\n%s", got)
	}
}

func TestFooterWarnsOfCommandsWithLastingEffects(t *testing.T) {
	const command = "rollcall machines revoke web-2"
	lines := listEndings([]client.Seen{{IfIntended: command, Caveat: "this locks the machine out"}})
	if len(lines) != 2 || lines[0] != command || lines[1] != "  (this locks the machine out)" {
		t.Errorf("the footer is %q", lines)
	}
	if lines := listEndings([]client.Seen{{IfIntended: "rollcall dismiss failing --service web"}}); len(lines) != 1 {
		t.Errorf("the footer is %q, want no warning", lines)
	}
}
