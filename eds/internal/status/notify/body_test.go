package notify

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/status"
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

func TestLongMessagesAreShortenedAndCountTheRest(t *testing.T) {
	from := sender{fleet: strings.Repeat("f", 255), server: "[2001:db8::5]:7946"}
	for _, filler := range []string{"a", "&", "@", "<", `"`, "世"} {
		for length := 1; length < 2500; length += 37 {
			n := Notification{Alert: "RollcallSiteDown", Text: strings.Repeat(filler, length)}
			for _, total := range []int{1, 2, 21} {
				values := from.templateValues(slices.Repeat([]Notification{n}, total), start)
				requireFittingMessage(t, values["text"], total)
				requireFittingMessage(t, values["slack"], total)
				if got := strings.Count(values["alerts"], `"fingerprint"`); got != total {
					t.Fatalf("{{alerts}} has %d of %d alerts", got, total)
				}
			}
		}
	}
}

// requireFittingMessage checks that a variable's value has the documented size, and lists or counts every alert.
func requireFittingMessage(t *testing.T, value string, total int) {
	t.Helper()
	var text string
	if err := json.Unmarshal([]byte(`"`+value+`"`), &text); err != nil {
		t.Fatal(err)
	}
	listed := strings.Count(text, "FIRING RollcallSiteDown")
	isComplete := listed == total || strings.Contains(text, fmt.Sprintf("\nand %d more: ", total-listed))
	if len(text) > 1900 || listed == 0 || !isComplete || strings.ContainsRune(text, utf8.RuneError) {
		t.Fatalf("the message about %d alerts has %d bytes:\n%s", total, len(text), text)
	}
}

func TestBodiesThatWouldNotWorkAreRefused(t *testing.T) {
	for template, want := range map[string]string{`{"text":"{{summary}}"}`: "{{summary}}", `{"text":{{text}}}`: "not valid JSON", "{{text}}": "not valid JSON", `{"text":"{{}}"}`: "{{}}"} {
		if _, err := parseBody(template); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", template, err, want)
		}
	}
}

// What two servers see of one thing is one state, what each sees of itself is not.
func TestStatesOfTwoServers(t *testing.T) {
	about := func(kind finding.Kind, subject string) [2]string {
		var ids [2]string
		for i, server := range []string{"10.0.0.5:7946", "10.0.0.6:7946"} {
			s := client.Status{Settled: true, Problems: []client.Finding{{Kind: string(kind), Service: "web", Name: subject, Text: "seen by " + server}}}
			v := status.MergeReports([]status.Report{{Status: s, GossipAddr: server}}, nil)
			ids[i] = conditionsOf(&v)[0].fingerprint()
		}
		return ids
	}
	for kind, one := range map[finding.Kind]bool{finding.KindEmpty: true, finding.KindServerUnreachable: true, finding.KindServerDisagrees: true, finding.KindIsolated: false, finding.KindDisk: false, finding.KindCertExpired: false} {
		if ids := about(kind, "10.0.0.7:7946"); (ids[0] == ids[1]) != one {
			t.Errorf("%s is one state: %v", kind, !one)
		}
	}
	if a, b := about(finding.KindServerUnreachable, "10.0.0.7:7946"), about(finding.KindServerUnreachable, "10.0.0.8:7946"); a[0] == b[0] {
		t.Error("two silent servers are one state")
	}
	var s client.Verdict
	for _, kind := range []finding.Kind{finding.KindUnsettled, finding.KindEmpty, finding.KindNotifyFailed} {
		s.Problems = append(s.Problems, client.Seen{Kind: string(kind), Service: "web"})
	}
	if states := conditionsOf(&s); len(states) != 1 || states[0].Alert != "RollcallServerNotSettled" {
		t.Errorf("a server that does not know the fleet yet sees %+v", states)
	}
}
