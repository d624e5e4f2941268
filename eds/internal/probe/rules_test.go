package probe

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// Each script begins after the first good response, at a random point between two probes. Its words are:
//   - A duration, which lets that much time pass.
//   - =VERDICT, which asserts the current verdict.
//   - =steady, which asserts that the verdict has always been good.
//   - =one, which asserts that only one connection was opened.
//   - Any action of testbed.do.
func TestProberDistinguishesCrashesFromHangsAndNetworkFaults(t *testing.T) {
	for _, tt := range []struct {
		name     string
		script   string
		change   func(*Target)
		interval time.Duration
	}{
		{name: "an endpoint that answers is good", script: "=good 3m =steady =one"},

		// Death.
		{name: "a kill is seen at once", script: "10s die 0s =dead 1m =dead"},
		{name: "a kill between the first probes", script: "die 0s =dead"},
		{name: "a process that accepts while it dies", script: "10s accepts/2 die 0s =dead"},
		{name: "a process that accepts for longer while it dies", script: "10s accepts/5 die 3s =dead"},
		{name: "a restart after a kill", script: "10s die 5s =dead start 1s =good 1m =good"},
		{name: "a kill of a frozen process", script: "10s freeze 300ms die 0s =dead"},
		{name: "a kill of a process that was judged silent", script: "10s freeze 1m =silent die 0s =dead"},
		{name: "a dead endpoint whose machine becomes unreachable", script: "10s die 0s =dead dark 1m =dead"},
		{name: "a refusal with the gossip port open", script: "10s quit 0s =good 20ms =refused 1m =refused"},
		{name: "a refusal while the gossip port times out", script: "10s deaf quit 49ms =good 1ms =refused"},
		{name: "a gossip port that closes later", script: "10s quit 20ms =refused 3s die 1s =dead"},
		{name: "a gossip port that closes during its check", script: "10s quit 10ms =good die 0s =dead 1m =dead"},
		{name: "a gossip port that closes during its check, without ICMP", script: "10s secret quit 10ms =good die 49ms =good 1ms =dead 1m =dead"},
		{name: "a firewall that starts to reject during the gossip port's check", script: "10s rejectport 10ms =good rejected 0s =contradicted 1m =contradicted"},
		{name: "a closed port whose gossip port a firewall rejects", script: "10s rejectgossip 10s =steady quit 0s =refused 1m =refused dropped 1m =refused heal start 1s =good"},
		{name: "a closed port whose gossip port a firewall drops", script: "10s dropgossip 10s =steady quit 49ms =good 1ms =refused 1m =refused start 1s =good quit 50ms =refused"},
		{name: "a server that closes idle connections behind a firewall that rejects new ones", script: "idle/300ms 10s rejectnew 0s =good 1s =contradicted 1m =contradicted"},
		{name: "an idle timeout of 600 ms behind a firewall that rejects new connections", script: "idle/600ms 10s =one rejectnew 5s =contradicted 1m =contradicted"},
		{name: "an idle timeout of 3 s behind a firewall that rejects new connections", script: "idle/3s 10s =one rejectnew 5s =contradicted 1m =contradicted"},
		{name: "a port that comes back", script: "10s quit 20ms =refused 3s start 1s =good"},
		{name: "a port that reopens during the gossip port's check", interval: 30 * time.Millisecond, script: "10s deaf quit 10ms start 1s =steady"},
		{name: "a refusal without a gossip port", script: "10s quit 0s =dead", change: func(t *Target) { t.Gossip = noPort }},

		{name: "a gossip port that times out, with a short probe interval", interval: 100 * time.Millisecond, script: "10s deaf quit 501ms =refused"},

		// Connections that a firewall refuses.
		{name: "a firewall that rejects", script: "10s rejected 0s =contradicted 1m =contradicted passed 1s =good"},
		{name: "a firewall that rejects, a slow network", script: "10s answer/30ms syn/10ms close 1s rejected 1s =contradicted 1m =contradicted"},
		{name: "a late answer to the challenge", script: "10s answer/100ms rejected 49ms =good 1ms =dead 50ms =contradicted"},
		{name: "a late answer to the challenge from a process that is always slow", script: "slow/60ms answer/100ms 10s rejected 99ms =good 1ms =contradicted"},
		{name: "the prober waits for the challenge after one late answer", script: "10s answer/100ms rejected 100ms =contradicted 950ms =contradicted 10ms =contradicted 1m =contradicted"},
		{name: "a kill behind a firewall that rejects", script: "10s rejected 0s =contradicted 5s die 249ms =contradicted 1200ms =dead"},
		{name: "a kill without ICMP", script: "10s secret die 49ms =good 1ms =dead 1m =dead"},
		{name: "a kill without ICMP on a slow network", script: "10s syn/10ms die 1s start 2s =good secret die 69ms =good 1ms =dead"},
		{name: "a kill of a slow process without ICMP", script: "slow/60ms 10s secret die 119ms =good 1ms =dead"},
		{name: "a kill of a very slow process without ICMP", script: "slow/400ms 10s secret die 249ms =good 1ms =dead"},
		{name: "a kill without ICMP on a very slow network", script: "10s syn/100ms die 2s start 2s =good secret die 449ms =good 1ms =dead"},

		{name: "a firewall that rejects everything", script: "10s walled 0s =dead 1m =dead"},
		{name: "a firewall that rejects everything, but not for others", script: "10s others walled 0s =contradicted 5m =contradicted"},
		{name: "a kill behind a firewall that rejects everything", script: "10s others walled 5s =contradicted die 2s =dead"},

		// Endpoints that other members can reach, but this server cannot.
		{name: "a partition that affects only this server", script: "10s others dark 1499ms =good 1001ms =contradicted 5m =contradicted light 1s =good"},
		{name: "a process that others cannot reach either", script: "10s others/no dark 2500ms =silent"},
		{name: "a stopped process that answers no other member either", script: "10s others freeze 2500ms =silent"},
		{name: "a process that stops behind a broken link", script: "10s others dark 5s =contradicted freeze 4s =silent"},
		{name: "a partition that spreads to other members", script: "10s others dark 5s =contradicted others/no 4s =silent"},
		{name: "a partition that heals only for other members", script: "10s dark 5s =silent others 4s =contradicted"},
		{name: "a firewall that drops connections", script: "10s dropped 2500ms =contradicted 5m =contradicted"},
		{name: "a firewall that drops connections while the prober is out of sockets", script: "10s dropped nosockets 1m =steady"},
		{name: "a firewall that drops connections before the prober runs out of sockets", script: "10s dropped 5s =contradicted nosockets 1m =contradicted"},
		{name: "a hang while the prober is temporarily out of sockets", script: "10s hang nosockets 1m =good sockets 3s =hanging"},
		{name: "a stop behind a firewall that drops connections", script: "10s dropped 5s =contradicted freeze 4s =silent"},
		{name: "a hang without a firewall", script: "10s others hang 2500ms =hanging"},

		// Answers.
		{name: "two bad answers", script: "10s status/503 0s =good 2s =failing 1m =failing"},
		{name: "one bad answer", script: "10s status/503 1s =good status/200 1s =steady"},
		{name: "back after one good answer", script: "10s status/503 2s =failing status/200 1s =good"},
		{name: "a redirect fails the check", script: "10s status/302 2s =failing"},
		{name: "any 2xx is a good answer", script: "10s status/204 10s =steady"},
		{name: "an answer in chunks", script: `raw/HTTP/1.1_200_OK\r\nX-Rollcall-Id:_me\r\nTransfer-Encoding:_chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n 1m =steady =one`},
		{name: "an answer after early hints", script: `raw/HTTP/1.1_103_X\r\n\r\nHTTP/1.1_200_OK\r\nX-Rollcall-Id:_me\r\nContent-Length:_0\r\n\r\n 1m =steady =one`},
		{name: "an answer that ends with the connection", script: `close raw/HTTP/1.0_200_OK\r\nX-Rollcall-Id:_me\r\n\r\nok 1m =steady`},
		{name: "not HTTP", script: `10s raw/220_smtp\r\n 3s =failing 1m =failing`},
		{name: "a server that hangs up instead of responding", script: "10s hangup 3s =failing 1m =failing"},
		{name: "another process at the address", script: "10s id/another 1s =replaced status/503 10s =replaced id/me status/200 1s =good"},
		{name: "another process that stops responding", script: "10s id/another 1s =replaced freeze 1m =replaced"},
		{name: "another process that dies", script: "10s id/another 1s =replaced die 0s =dead"},
		{name: "a process without an id at the address", script: "10s id/ 1s =replaced 1m =replaced id/me 1s =good"},
		{name: "a process without an id at a dead endpoint's address", script: "10s die 5s =dead id/ start 1s =replaced 1m =replaced"},
		{name: "bad answers without an id", script: "10s id/ status/503 2s =failing id/me status/200 1s =good"},
		{name: "unsolicited responses", script: `raw/HTTP/1.1_200_OK\r\nX-Rollcall-Id:_me\r\nContent-Length:_0\r\n\r\nHTTP/1.1_503_X\r\nContent-Length:_0\r\n\r\nHTTP/1.1_503_X\r\nContent-Length:_0\r\n\r\n 1m =steady`},
		{name: "a manual endpoint accepts any id", script: "10s id/another 10s =steady", change: func(t *Target) { t.ID = uuid.Nil }},

		// Connections.
		{name: "a server that closes idle connections", script: "idle/300ms 3m =steady"},
		{name: "an idle timeout that equals the probe interval", script: "idle/1s 3m =steady"},
		{name: "a server that closes idle connections immediately", script: "idle/1ns 3m =steady"},
		{name: "a server whose close races with the request", script: "close crossing/200ms 3m =steady"},
		{name: "a server that closes each connection", script: "close 3m =steady"},
		{name: "a kill after connections that closed", script: "close 1m =steady die 0s =dead"},
		{name: "a prober that is out of sockets", script: "10s nofiles 3m =steady"},
		{name: "no route to the serving port", script: "10s noroute 2500ms =hanging"},

		// Timeouts.
		{name: "a hang", script: "10s hang 1499ms =good 1001ms =hanging 1m =hanging"},
		{name: "a hang that ends before it is judged", script: "10s hang 1400ms =good thaw 0s =steady"},
		{name: "a hang that ends", script: "10s hang 1m =hanging thaw 0s =good"},
		{name: "a stop", script: "10s freeze 1499ms =good 1001ms =silent 1m =silent thaw 0s =good 1m =good"},
		{name: "a hang becomes a stop", script: "10s hang 10s =hanging freeze 10s =silent"},
		{name: "a stop becomes a hang", script: "10s freeze 10s =silent thaw hang 10s =hanging"},
		{name: "a network outage", script: "10s dark 1499ms =good 1001ms =silent 1m =silent light 1s =good"},
		{name: "a network outage of one second", script: "10s dark 1s =good light 10s =steady"},
		{name: "a hang without a gossip port", script: "10s hang 2500ms =silent", change: func(t *Target) { t.Gossip = noPort }},
		{name: "slow responses", script: "slow/900ms 1m =steady"},

		// TCP.
		{name: "tcp: a port that accepts", script: "3m =steady", change: tcp},
		{name: "tcp: a server that closes idle connections", script: "idle/300ms 3m =steady", change: tcp},
		{name: "tcp: a server that sends a greeting", script: "greet/220_smtp 3m =steady", change: tcp},
		{name: "tcp: a kill", script: "10s die 1s =dead start 1s =good", change: tcp},
		{name: "tcp: a refusal", script: "10s quit 1020ms =refused", change: tcp},
		{name: "tcp: a network outage", script: "10s dark 2500ms =silent light 1s =good", change: tcp},
		{name: "tcp: a kill that breaks the member's stream", script: "10s die check 0s =dead", change: tcp},
		{name: "tcp: the HTTP response is irrelevant", script: "status/503 id/another 1m =steady", change: tcp},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newTestbed(t, 1, tt.interval)
				defer s.stop()
				if tt.change != nil {
					tt.change(&s.targets[0])
				}
				s.watch(s.targets...)
				s.want(0, Good)
				since := s.evidence(0).Since
				for action := range strings.FieldsSeq(tt.script) {
					if d, err := time.ParseDuration(action); err == nil {
						s.pass(d)
					} else if action == "=steady" {
						if e := s.evidence(0); e.Verdict != Good || !e.Since.Equal(since) {
							t.Errorf("the verdict became %q %v after the start, want good throughout", e.Verdict, e.Since.Sub(since))
						}
					} else if action == "=one" {
						if n := len(s.port(0).get().dials); n != 1 {
							t.Errorf("got %d connections, want 1", n)
						}
					} else if want, ok := strings.CutPrefix(action, "="); ok {
						s.want(0, Verdict(want))
					} else {
						s.do(0, action)
					}
				}
			})
		})
	}
}

var noPort = Target{}.Gossip

func tcp(t *Target) { t.Kind = fleet.ProbeTCP }
