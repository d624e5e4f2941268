package notify

import (
	"encoding/json"
	"fmt"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"sigs.k8s.io/yaml"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/readers/status"
)

func TestBodiesStayJSONWhateverMembersCallThemselves(t *testing.T) {
	odd := Condition{Alert: "RollcallMembersRefused", Severity: "warning", Service: "a\"b\\", Text: "<!channel> @all \"a\"\n\x1b[1m & }} {{alerts}}", Command: "rollcall members"}
	notes := []Notification{{Condition: odd, Began: start}, {Condition: emptyServiceState("web"), Began: start, Ended: start.Add(90 * time.Second)}}
	from := sender{fleet: "shop", server: "10.0.0.5:7946"}
	for template, want := range map[string]string{
		"": `{"text":"FIRING RollcallMembersRefused: &lt;!channel&gt; @` + "\u200b" + `all \"a\" �[1m &amp; }} {{alerts}} (rollcall members)\n` +
			`RESOLVED RollcallServiceHasNoEndpoint after 1m30s: web\nEDS server 10.0.0.5:7946, fleet shop"}`,
		`{"content":"{{ status }} at {{server}} of {{fleet}}"}`: `{"content":"firing at 10.0.0.5:7946 of shop"}`,
	} {
		b, err := parseBody(template)
		if err != nil {
			t.Fatal(err)
		}
		var got, wanted any
		if err := json.Unmarshal(b.render(from.templateValues(notes, start)), &got); err != nil {
			t.Errorf("%s: %v", template, err)
		}
		if err := json.Unmarshal([]byte(want), &wanted); err != nil || !reflect.DeepEqual(got, wanted) {
			t.Errorf("%s: %v %s, want %s", template, err, got, wanted)
		}
	}
	b, err := parseBody(`{"alerts":{{alerts}}}`)
	if err != nil {
		t.Fatal(err)
	}
	var got struct{ Alerts []alertJSON }
	if err := json.Unmarshal(b.render(from.templateValues(notes, start)), &got); err != nil || len(got.Alerts) != 2 || got.Alerts[0].Labels["service"] != odd.Service || got.Alerts[1].Status != "resolved" {
		t.Errorf("%v, %+v", err, got)
	}
}

// Alertmanager refuses alerts that end before they start.
func TestAlertsOfAServerWhoseClockIsAheadStartNow(t *testing.T) {
	a := sender{}.alerts([]Notification{{Condition: emptyServiceState("web"), Began: start.Add(time.Hour)}}, start)[0]
	if !a.StartsAt.Equal(start) || !a.EndsAt.After(start) {
		t.Errorf("it lasts from %s to %s", a.StartsAt, a.EndsAt)
	}
}

func TestManyStatesAreOneMessageOfReadableLength(t *testing.T) {
	var notes []Notification
	for i := range 50 {
		notes = append(notes, Notification{Condition: emptyServiceState(fmt.Sprint("s", i)), Began: start})
	}
	said := sender{}.text(notes)
	if strings.Count(said, "\n") != maxLines+1 || !strings.Contains(said, "and 30 more") {
		t.Error(said)
	}
}

func TestBodiesThatWouldNotWorkAreRefused(t *testing.T) {
	for template, want := range map[string]string{`{"text":"{{summary}}"}`: "{{summary}}", `{"text":{{text}}}`: "not valid JSON", "{{text}}": "not valid JSON", `{"text":"{{}}"}`: "{{}}"} {
		if _, err := parseBody(template); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", template, err, want)
		}
	}
}

// One who gets a message looks for its name in docs/alerts.md, and may have Prometheus' alert, too.
func TestAlertsAreCalledAsInTheirDocumentation(t *testing.T) {
	var rules struct {
		Groups []struct {
			Rules []struct {
				Alert, For string
				Labels     map[string]string
			}
		}
	}
	b, err := os.ReadFile("../../../../packaging/prometheus/rules.yaml")
	if err == nil {
		err = yaml.Unmarshal(b, &rules)
	}
	doc, e := os.ReadFile("../../../../docs/alerts.md")
	source, e2 := os.ReadFile("../status/status.go")
	if err != nil || e != nil || e2 != nil {
		t.Fatal(err, e, e2)
	}
	// The kinds of problems are declared first. "lost" is the first kind of note, and notes have no alerts.
	problems, _, _ := strings.Cut(string(source), `Kind = "lost"`)
	kinds := regexp.MustCompile(`Kind = "(\w+)"`).FindAllStringSubmatch(problems, -1)
	kinds = slices.DeleteFunc(kinds, func(kind []string) bool { return kind[1] == string(status.KindNotifyFailed) })
	if len(kinds) != len(alertRules) {
		t.Errorf("%d kinds of problems, %d alerts", len(kinds), len(alertRules))
	}
	for _, kind := range kinds {
		a := alertRules[status.Kind(kind[1])]
		if a.name == "" || !strings.Contains(string(doc), "\n## "+a.name+"\n") {
			t.Errorf("docs/alerts.md does not explain %q, of %s", a.name, kind[1])
		}
		for _, r := range rules.Groups[0].Rules {
			if lasts, _ := time.ParseDuration(r.For); r.Alert == a.name && (lasts != a.pendingFor || r.Labels["severity"] != a.severity) {
				t.Errorf("%s is %s after %s, and %s after %s for Prometheus", a.name, a.severity, a.pendingFor, r.Labels["severity"], r.For)
			}
		}
	}
}

// What two servers see of one thing is one state, what each sees of itself is not.
func TestStatesOfTwoServers(t *testing.T) {
	about := func(kind status.Kind, subject string) [2]string {
		var ids [2]string
		for i, server := range []string{"10.0.0.5:7946", "10.0.0.6:7946"} {
			s := client.Status{Settled: true, Problems: []client.Finding{{Kind: string(kind), Service: "web", Name: subject, Text: "seen by " + server}}}
			ids[i] = conditionsOf(s, server)[0].fingerprint()
		}
		return ids
	}
	for kind, one := range map[status.Kind]bool{status.KindEmpty: true, status.KindServerUnreachable: true, status.KindServerDisagrees: true, status.KindIsolated: false, status.KindDisk: false, status.KindCertExpired: false} {
		if ids := about(kind, "10.0.0.7:7946"); (ids[0] == ids[1]) != one {
			t.Errorf("%s is one state: %v", kind, !one)
		}
	}
	if a, b := about(status.KindServerUnreachable, "10.0.0.7:7946"), about(status.KindServerUnreachable, "10.0.0.8:7946"); a[0] == b[0] {
		t.Error("two silent servers are one state")
	}
	var s client.Status
	for _, kind := range []status.Kind{status.KindUnsettled, status.KindEmpty, status.KindNotifyFailed} {
		s.Problems = append(s.Problems, client.Finding{Kind: string(kind), Service: "web"})
	}
	if states := conditionsOf(s, ""); len(states) != 1 || states[0].Alert != "RollcallServerNotSettled" {
		t.Errorf("a server that does not know the fleet yet sees %+v", states)
	}
}
