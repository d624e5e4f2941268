package probe

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/google/uuid"
)

// Each script is a list of events, followed by the verdict that is expected after the last event:
//   - good, bad: a health check passes or fails. anon and anonbad are the same without an ID in the response.
//   - other: another process responds.
//   - late[/share]: a probe times out while that share of the other endpoints is slow.
//   - ping, noAnswer, else, alone: the gossip ping is answered, is not answered, shows a network fault, or has no
//     witness.
//   - both, open, deaf, none: a connection is refused, and the gossip port refuses too, accepts, times out or is
//     absent.
//   - contra, overdue: a connection is refused, and the answer to the challenge arrives or is overdue.
//   - hup[/asked]: the host closes the connection cleanly, optionally while a request is pending.
//   - conn: a new connection is accepted.
func TestFailureDetectorDerivesHealthFromTheSequenceOfProbeResults(t *testing.T) {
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
		{"both anon", Good}, // No response has ever carried an ID.
		{"anon anon", Good},
		{"other anon", Good},
		{"anon good anon", Replaced},
		{"good anon good", Good},
		{"good anonbad", Good},
		{"good anonbad anonbad", Failing},
		{"good both anonbad", Dead},
		{"good late late", Good},
		{"good late late late", Good}, // There is no ping result yet.
		{"good late late ping", Good}, // The ping result arrives one timeout before it is needed.
		{"good late late ping late", Hanging},
		{"good late late noAnswer late", Silent},
		{"good late late late alone", Silent},
		{"good late late ping good late late late", Good}, // The ping result belongs to the earlier timeouts.
		{"good late late ping late/1", Good},
		{"good late late noAnswer late/1 late", Good}, // The ping result is outdated.
		{"good late late noAnswer late/1 late noAnswer", Silent},
		{"good late late late ping", Good}, // The network may have healed after the last probe.
		{"good late late late noAnswer late late late ping", Silent},
		{"good late late late ping late", Hanging},
		{"good late late late noAnswer", Silent},
		{"good late late late good noAnswer", Good}, // A response arrived before the ping result.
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
		{"both contra", Contradicted}, // The answer to the challenge arrived late.
		{"good contra good", Good},
		{"good contra open", Refused},
		{"good contra deaf", Dead}, // The process answered challenges until now.
		{"good contra late noAnswer", Contradicted},
		{"good contra late noAnswer late noAnswer", Silent},
		{"good contra late noAnswer late else late noAnswer", Contradicted},
		{"good contra late ping", Contradicted}, // A firewall that has since been removed may have dropped the probe.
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
		{"good hup contra", Refused}, // The clean close shows that the port was really closed.
		{"good hup contra contra late late late else", Refused},
		{"good hup contra conn good contra", Contradicted},
		{"good hup overdue", Refused},
		{"good hup both", Dead},
		{"good hup contra both", Dead},
		{"good hup both contra", Refused}, // The answer to the challenge arrived late.
		{"good hup contra conn good hup contra", Refused},
		{"good hup conn contra", Contradicted},
		{"good hup conn hup contra", Contradicted}, // The endpoint routinely closes idle connections.
		{"good hup/asked contra", Contradicted},
		{"good bad bad contra", Failing}, // An answered challenge does not outweigh failed health checks.
		{"other contra", Replaced},
		{"both good", Good},
		{"both bad", Dead},
		{"both late late late noAnswer", Dead}, // Timeouts do not undo a proof of death.
		{"both open", Dead},
		{"open both", Dead},
		{"open late late late noAnswer", Silent},
		{"other late late late noAnswer", Replaced},
		{"other open", Replaced},
		{"other both", Dead},
		{"other good", Good},
		{"both bad bad", Failing},
		{"good bad late bad", Good}, // The two failures are not consecutive.
	} {
		d := &detector{expectedID: ownID}
		for event := range strings.FieldsSeq(tt.script) {
			name, arg, _ := strings.Cut(event, "/")
			share, _ := strconv.ParseFloat(arg, 64)
			switch name {
			case "good":
				d.onResponse(true, ownID)
			case "bad":
				d.onResponse(false, ownID)
			case "other":
				d.onResponse(true, otherID)
			case "anon":
				d.onResponse(true, uuid.Nil)
			case "anonbad":
				d.onResponse(false, uuid.Nil)
			case "late":
				d.onTimeout(share)
			case "ping":
				d.onPingResult(resultAnswered)
			case "noAnswer":
				d.onPingResult(resultNoAnswer)
			case "else":
				d.onPingResult(resultNetworkFault)
			case "alone":
				d.onPingResult(resultNoWitness)
			case "both":
				d.onRefused(refusalEvidence{tcp: resultRefused, udp: resultRefused, challenge: resultNoAnswer})
			case "contra":
				d.onRefused(refusalEvidence{tcp: resultRefused, challenge: resultAnswered})
			case "hup":
				d.onPeerClosed(arg == "asked")
			case "conn":
				d.onAccepted()
			case "overdue":
				d.onRefused(refusalEvidence{overdue: true})
			case "none":
				d.onRefused(refusalEvidence{tcp: resultNoWitness})
			case "open":
				d.onRefused(refusalEvidence{tcp: resultAnswered})
			case "deaf":
				d.onRefused(refusalEvidence{tcp: resultNoAnswer, challenge: resultNoAnswer})
			default:
				t.Fatalf("unknown event %q", name)
			}
		}
		if d.verdict != tt.want {
			t.Errorf("after %q, the verdict is %q, want %q", tt.script, d.verdict, tt.want)
		}
	}
}

// Each case gives the witnesses' results after the serving port has refused a connection.
func TestHealthAfterARefusedConnectionDependsOnWhetherTheGossipPortResponds(t *testing.T) {
	for _, tt := range []struct {
		known          refusalEvidence
		want, cautious Verdict // The cautious verdict applies when a firewall is suspected.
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
		if got, cautious := tt.known.verdict(false), tt.known.verdict(true); got != tt.want || cautious != tt.cautious {
			t.Errorf("%+v: the verdict is %q, or %q if cautious, want %q and %q", tt.known, got, cautious, tt.want, tt.cautious)
		}
	}
}

func TestFailureDetectorToleratesMoreTimeoutsWhenOtherEndpointsAreSlow(t *testing.T) {
	before := 0
	for _, share := range []float64{0, 0.1, 0.35, 0.5, 1} {
		var d detector
		n := 0
		for ; d.verdict != Silent; n++ {
			if d.onTimeout(share) {
				d.onPingResult(resultNoAnswer)
			}
		}
		if n < before || (share == 0 && n != timeoutThreshold) || (share == 1 && n != timeoutThreshold+maxExtraTimeouts) {
			t.Errorf("with a slow share of %v, the verdict took %d timeouts, want a rise from the threshold to the maximum", share, n)
		}
		before = n
	}
}

func TestEveryThirdProbeTimeoutTriggersAGossipPing(t *testing.T) {
	var d detector
	var asked []int
	for i := range 9 {
		if d.onTimeout(0) {
			asked = append(asked, i)
			d.onPingResult(resultAnswered)
		}
	}
	if want := []int{1, 4, 7}; !slices.Equal(asked, want) {
		t.Errorf("pings were requested at timeouts %v, want %v", asked, want)
	}
}

func TestFirstHealthCheckPassesEvenIfTheResponseHasNoProcessID(t *testing.T) {
	d := &detector{expectedID: ownID}
	if d.onResponse(true, uuid.Nil); d.verdict != Good {
		t.Errorf("the verdict is %q, want good", d.verdict)
	}
}
