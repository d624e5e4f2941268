package probe

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/google/uuid"
)

// Each script is a list of events with the verdict wanted after the last of them.
// good, bad: an answer; other: another process's; anon, anonbad: without a uuid; late[/share]: a time-out;
// ping, noAnswer, else, alone: what gossip says; both, contra, open, none, deaf, overdue: the witnesses to a refusal; hup[/asked], conn: a connection's end, and the next one.
func TestJudge(t *testing.T) {
	for _, tt := range []struct {
		script string
		want   Verdict
	}{
		{"", Unknown},
		{"good", Good},
		{"bad", Unknown},
		{"good bad", Good},
		{"good bad bad", Failing},
		{"good bad good bad", Good},
		{"good bad bad good", Good},
		{"good other", Replaced},
		{"good anon", Replaced},
		{"good both anon", Replaced},
		{"both anon", Good}, // no uuid was ever seen
		{"anon anon", Good},
		{"other anon", Good},
		{"anon good anon", Replaced},
		{"good anon good", Good},
		{"good anonbad", Good},
		{"good anonbad anonbad", Failing},
		{"good both anonbad", Dead},
		{"good late late", Good},
		{"good late late late", Good}, // gossip has not spoken yet
		{"good late late ping", Good}, // one time-out before its word is needed
		{"good late late ping late", Hanging},
		{"good late late noAnswer late", Silent},
		{"good late late late alone", Silent},
		{"good late late ping good late late late", Good}, // its word is of another silence
		{"good late late ping late/1", Good},
		{"good late late noAnswer late/1 late", Good}, // its word is too old
		{"good late late noAnswer late/1 late noAnswer", Silent},
		{"good late late late ping", Good}, // The network may have healed after the last probe.
		{"good late late late noAnswer late late late ping", Silent},
		{"good late late late ping late", Hanging},
		{"good late late late noAnswer", Silent},
		{"good late late late good noAnswer", Good}, // an answer was quicker than the witnesses
		{"good late late good late", Good},
		{"late late late noAnswer good", Good},
		{"late late late noAnswer late late late ping late", Hanging},
		{"late late late ping late late late late noAnswer", Silent},
		{"late late late noAnswer bad bad", Failing},
		{"good both", Dead},
		{"good none", Dead},
		{"good open", Refused},
		{"good deaf", Refused},
		{"good contra", Contradicted},
		{"contra", Contradicted},
		{"good contra both", Dead},
		{"both contra", Contradicted}, // its answer came late
		{"good contra good", Good},
		{"good contra open", Refused},
		{"good contra deaf", Dead}, // its process has answered until then
		{"good contra late noAnswer", Contradicted},
		{"good contra late noAnswer late noAnswer", Silent},
		{"good contra late noAnswer late else late noAnswer", Contradicted},
		{"good contra late ping", Contradicted}, // what was asked first may have been dropped by what is gone by now
		{"good contra late ping late ping", Hanging},
		{"good contra late noAnswer late ping", Contradicted},
		{"good contra late noAnswer late ping late ping", Hanging},
		{"good contra late ping late else late ping", Contradicted},
		{"good contra late noAnswer contra late noAnswer", Contradicted},
		{"good late late else", Good},
		{"good late late else late", Contradicted},
		{"good late late late else", Contradicted},
		{"good late late late else good", Good},
		{"good late late late else both", Dead},
		{"good late late late noAnswer late late late else", Contradicted},
		{"both late late late else", Contradicted},
		{"other late late late else", Replaced},
		{"bad bad late late late else", Failing},
		{"good late late late ping late late late late else", Hanging},
		{"good hup contra", Refused}, // its host has closed its port, whoever refuses for the others
		{"good hup contra contra late late late else", Refused},
		{"good hup contra conn good contra", Contradicted},
		{"good hup overdue", Refused},
		{"good hup both", Dead},
		{"good hup contra both", Dead},
		{"good hup both contra", Refused}, // its answer came late
		{"good hup contra conn good hup contra", Refused},
		{"good hup conn contra", Contradicted},
		{"good hup conn hup contra", Contradicted}, // it ends connections as it likes
		{"good hup/asked contra", Contradicted},
		{"good bad bad contra", Failing}, // it is not served on the strength of less than its own word
		{"other contra", Replaced},
		{"both good", Good},
		{"both bad", Dead},
		{"both late late late noAnswer", Dead}, // silence does not unsay a proof
		{"both open", Dead},
		{"open both", Dead},
		{"open late late late noAnswer", Silent},
		{"other late late late noAnswer", Replaced},
		{"other open", Replaced},
		{"other both", Dead},
		{"other good", Good},
		{"both bad bad", Failing},
		{"good bad late bad", Good}, // not two bad answers in a row
	} {
		j := &detector{expectedID: me}
		for event := range strings.FieldsSeq(tt.script) {
			name, arg, _ := strings.Cut(event, "/")
			share, _ := strconv.ParseFloat(arg, 64)
			switch name {
			case "good":
				j.onResponse(true, me)
			case "bad":
				j.onResponse(false, me)
			case "other":
				j.onResponse(true, another)
			case "anon":
				j.onResponse(true, uuid.Nil)
			case "anonbad":
				j.onResponse(false, uuid.Nil)
			case "late":
				j.onTimeout(share)
			case "ping":
				j.onPingResult(resultAnswered)
			case "noAnswer":
				j.onPingResult(resultNoAnswer)
			case "else":
				j.onPingResult(resultNetworkFault)
			case "alone":
				j.onPingResult(resultNoWitness)
			case "both":
				j.onRefused(refusalEvidence{tcp: resultRefused, udp: resultRefused, challenge: resultNoAnswer})
			case "contra":
				j.onRefused(refusalEvidence{tcp: resultRefused, challenge: resultAnswered})
			case "hup":
				j.onPeerClosed(arg == "asked")
			case "conn":
				j.onAccepted()
			case "overdue":
				j.onRefused(refusalEvidence{overdue: true})
			case "none":
				j.onRefused(refusalEvidence{tcp: resultNoWitness})
			case "open":
				j.onRefused(refusalEvidence{tcp: resultAnswered})
			case "deaf":
				j.onRefused(refusalEvidence{tcp: resultNoAnswer, challenge: resultNoAnswer})
			default:
				t.Fatalf("no event %q", name)
			}
		}
		if j.verdict != tt.want {
			t.Errorf("%q: %q, want %q", tt.script, j.verdict, tt.want)
		}
	}
}

// What is known after the serving port refused, and the verdict on it.
func TestWitnessesToARefusal(t *testing.T) {
	for _, tt := range []struct {
		known         refusalEvidence
		want, patient Verdict // for an endpoint that was found contradicted before
	}{
		{refusalEvidence{}, Unknown, Unknown},
		{refusalEvidence{overdue: true}, Unknown, Unknown},
		{refusalEvidence{udp: resultRefused, overdue: true}, Unknown, Unknown},
		{refusalEvidence{challenge: resultAnswered}, Unknown, Unknown},
		{refusalEvidence{tcp: resultNoWitness}, Dead, Dead},
		{refusalEvidence{tcp: resultAnswered}, Refused, Refused},
		{refusalEvidence{tcp: resultAnswered, challenge: resultAnswered}, Refused, Refused},
		{refusalEvidence{tcp: resultNoAnswer}, Unknown, Unknown},
		{refusalEvidence{tcp: resultNoAnswer, udp: resultRefused, overdue: true}, Unknown, Unknown},
		{refusalEvidence{tcp: resultNoAnswer, challenge: resultNoAnswer}, Refused, Refused},
		{refusalEvidence{tcp: resultNoAnswer, challenge: resultAnswered}, Contradicted, Contradicted},
		{refusalEvidence{tcp: resultRefused}, Unknown, Unknown},
		{refusalEvidence{tcp: resultRefused, udp: resultNoAnswer}, Unknown, Unknown},
		{refusalEvidence{tcp: resultRefused, udp: resultRefused}, Dead, Unknown},
		{refusalEvidence{tcp: resultRefused, overdue: true}, Dead, Unknown},
		{refusalEvidence{tcp: resultRefused, udp: resultRefused, overdue: true}, Dead, Unknown},
		{refusalEvidence{tcp: resultRefused, challenge: resultNoAnswer}, Dead, Dead},
		{refusalEvidence{tcp: resultRefused, challenge: resultAnswered}, Contradicted, Contradicted},
		{refusalEvidence{tcp: resultRefused, udp: resultRefused, challenge: resultAnswered, overdue: true}, Contradicted, Contradicted},
	} {
		if got, patient := tt.known.verdict(false), tt.known.verdict(true); got != tt.want || patient != tt.patient {
			t.Errorf("%+v: %q, with patience %q, want %q and %q", tt.known, got, patient, tt.want, tt.patient)
		}
	}
}

func TestSharedSilenceTakesLonger(t *testing.T) {
	before := 0
	for _, share := range []float64{0, 0.1, 0.35, 0.5, 1} {
		var j detector
		n := 0
		for ; j.verdict != Silent; n++ {
			if j.onTimeout(share) {
				j.onPingResult(resultNoAnswer)
			}
		}
		if n < before || (share == 0 && n != timeoutThreshold) || (share == 1 && n != timeoutThreshold+maxExtraTimeouts) {
			t.Errorf("with a share of %v it takes %d time-outs", share, n)
		}
		before = n
	}
}

func TestGossipIsAskedOnceForASilence(t *testing.T) {
	var j detector
	var asked []int
	for i := range 9 {
		if j.onTimeout(0) {
			asked = append(asked, i)
			j.onPingResult(resultAnswered)
		}
	}
	if want := []int{1, 4, 7}; !slices.Equal(asked, want) {
		t.Errorf("asked at time-outs %v, want %v", asked, want)
	}
}

func TestAnswerWithoutAnIDIsBelieved(t *testing.T) {
	j := &detector{expectedID: me}
	if j.onResponse(true, uuid.Nil); j.verdict != Good {
		t.Errorf("%q", j.verdict)
	}
}
