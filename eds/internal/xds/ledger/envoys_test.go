package ledger

import (
	"testing"
	"time"
)

func TestEnvoyWithSeveralStreamsIsListedAsOneClient(t *testing.T) {
	at := func(s int64) time.Time { return time.Unix(s, 0) }
	client := func(peer string, connected, seen int64, services ...Progress) Client {
		return Client{Node: "edge", Transport: TransportEDS, Peer: peer, Connected: at(connected), Seen: at(seen), Services: services}
	}
	nacked := client("10.0.0.1:1", 3, 4, Progress{Name: "a", Acked: "1", Sent: "2", BehindSince: at(4)})
	nacked.NACK = &NACK{Detail: "bad port", At: at(4)}
	recovered := client("10.0.0.1:1", 2, 9, Progress{Name: "b", Acked: "1", Sent: "1"}, Progress{Name: "a", Acked: "2", Sent: "2"})
	recovered.NACK = &NACK{Detail: "an old one", At: at(8)}
	envoys := Envoys([]Client{recovered, nacked, client("10.0.0.1:2", 1, 1)})
	if len(envoys) != 2 || envoys[0].Streams != 2 || envoys[1].Streams != 1 {
		t.Fatalf("%+v, want two Envoys with the same node id, the first with 2 streams", envoys)
	}
	e := envoys[0]
	if !e.Refusing || e.NACK.Detail != "bad port" || !e.Connected.Equal(at(2)) || !e.Seen.Equal(at(9)) || !e.BehindSince().Equal(at(4)) {
		t.Errorf("got %+v, want the active NACK and the combined times of both streams", e)
	}
	if len(e.Services) != 2 || e.Services[0].Sent != "2" || e.Services[0].Acked != "1" || e.Services[1].Name != "b" {
		t.Errorf("%+v, want each service once, with the stream that is behind", e.Services)
	}
	if Envoys([]Client{recovered})[0].Refusing {
		t.Error("an Envoy that has acknowledged everything since its NACK is marked as Refusing")
	}
}
