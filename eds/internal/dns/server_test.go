package dns

import (
	"bytes"
	"context"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry/registrytest"
	"github.com/rollcall-fleet/rollcall/internal/testutil/leakcheck"
)

func TestMain(m *testing.M) { leakcheck.Main(m) }

func newServer(t *testing.T, opts Options) (s *Server, refused map[string]int) {
	t.Helper()
	refused = make(map[string]int)
	opts.Domain, opts.Logger, opts.Refused = "rollcall.internal", slog.New(slog.DiscardHandler), func(reason string) { refused[reason]++ }
	s, err := New(opts)
	if err != nil {
		t.Fatal(err)
	}
	s.rebuildZone(registrytest.Settled(payments(), largeService(100)))
	return s, refused
}

// listen returns a port that is free for both.
func listen(t *testing.T, addr string) (lis net.Listener, udp net.PacketConn) {
	t.Helper()
	for range 100 {
		lis, err := net.Listen("tcp", net.JoinHostPort(addr, "0"))
		if err != nil {
			t.Fatal(err)
		}
		if udp, err := net.ListenPacket("udp", lis.Addr().String()); err == nil {
			return lis, udp
		}
		_ = lis.Close()
	}
	t.Fatal("no port is free for both TCP and UDP")
	return nil, nil
}

// serve answers at the UDP and TCP ports of an address, until the test ends.
func serve(t *testing.T, s *Server, addr string) (port string) {
	t.Helper()
	lis, udp := listen(t, addr)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{}, 2)
	go func() { s.ServeTCP(ctx, lis); done <- struct{}{} }()
	go func() { s.ServeUDP(ctx, udp.(*net.UDPConn)); done <- struct{}{} }()
	t.Cleanup(func() { cancel(); <-done; <-done })
	_, port, _ = net.SplitHostPort(lis.Addr().String())
	return port
}

// A client ignores an answer that comes from another address than the one that it asked.
func TestAnswersComeFromTheAddressThatWasAsked(t *testing.T) {
	for _, tt := range []struct{ bound, asked string }{
		{"127.0.0.1", "127.0.0.1"}, {"::1", "::1"}, {"0.0.0.0", "127.0.0.2"}, {"::", "127.0.0.2"}, {"::", "::1"},
	} {
		for _, network := range []string{"udp", "tcp"} {
			t.Run(tt.bound+" "+tt.asked+" "+network, func(t *testing.T) {
				s, _ := newServer(t, Options{})
				client := dns.Client{Net: network, Timeout: 20 * time.Second}
				a, _, err := client.Exchange(question("payments.rollcall.internal.", dns.TypeAAAA), net.JoinHostPort(tt.asked, serve(t, s, tt.bound)))
				if err != nil || !slices.Equal(records(a.Answer), []string{"2001:db8::1"}) {
					t.Errorf("got %v, %v", a, err)
				}
			})
		}
	}
}

func TestConnectionAnswersOneQueryAfterTheOtherUntilOneIsTooLong(t *testing.T) {
	s, _ := newServer(t, Options{})
	tcp, err := net.Dial("tcp", "127.0.0.1:"+serve(t, s, "127.0.0.1"))
	if err != nil {
		t.Fatal(err)
	}
	conn := dns.Conn{Conn: tcp}
	defer conn.Close()
	for range 3 {
		if err := conn.WriteMsg(question("_crowd._tcp.rollcall.internal.", dns.TypeSRV)); err != nil {
			t.Fatal(err)
		}
	}
	for range 3 {
		if a, err := conn.ReadMsg(); err != nil || len(a.Answer) != 100 || len(a.Extra) != 100 {
			t.Fatalf("got %v, %v", a, err)
		}
	}
	if _, err := conn.Write(make([]byte, maxQuerySize+1)); err != nil {
		t.Fatal(err)
	}
	if n, err := tcp.Read(make([]byte, 1)); err == nil {
		t.Errorf("a query that is too long was answered with %d bytes", n)
	}
}

func TestClientThatAsksTooOftenOverTCPWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, refused := newServer(t, Options{Rate: 10})
		here, there := net.Pipe()
		done, conn := make(chan struct{}), dns.Conn{Conn: there}
		ctx, stop := context.WithCancel(t.Context())
		go func() { defer close(done); s.ServeTCP(ctx, newPipeListener(here, "10.0.0.1")) }()
		began := time.Now()
		for range 50 {
			if err := conn.WriteMsg(question("payments.rollcall.internal.", dns.TypeA)); err != nil {
				t.Fatal(err)
			}
			if a, err := conn.ReadMsg(); err != nil || len(a.Answer) == 0 {
				t.Fatalf("got %v, %v", a, err)
			}
		}
		if took := time.Since(began); took < 4*time.Second || took > 5*time.Second || refused[RefusedRate] == 0 {
			t.Errorf("50 answers took %v, want 4s; counted %v", took, refused)
		}
		stop()
		<-done
	})
}

// pipeListener accepts a single connection, which seems to come from a given address.
type pipeListener struct {
	net.Listener
	pending chan net.Conn
	closed  chan struct{}
	once    sync.Once
}

type connFrom struct {
	net.Conn
	from net.Addr
}

func (c connFrom) RemoteAddr() net.Addr { return c.from }

func newPipeListener(conn net.Conn, from string) *pipeListener {
	l := &pipeListener{pending: make(chan net.Conn, 1), closed: make(chan struct{})}
	l.pending <- connFrom{Conn: conn, from: &net.TCPAddr{IP: net.ParseIP(from), Port: 5353}}
	return l
}

func (l *pipeListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.pending:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *pipeListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

func TestTCPClientIsDisconnectedIfItIsNotAllowedOrDoesNotRead(t *testing.T) {
	for client, want := range map[string]time.Duration{"192.0.2.1": 0, "10.0.0.1": tcpIdleTimeout} {
		synctest.Test(t, func(t *testing.T) {
			s, _ := newServer(t, Options{Allow: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}})
			here, there := net.Pipe()
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			go s.ServeTCP(ctx, newPipeListener(here, client))
			began, conn := time.Now(), dns.Conn{Conn: there}
			// The pipe has no buffer, so the second query waits until the server closes the connection.
			err := conn.WriteMsg(question("payments.rollcall.internal.", dns.TypeA))
			if err == nil {
				err = conn.WriteMsg(question("payments.rollcall.internal.", dns.TypeA))
			}
			if took := time.Since(began); err == nil || took != want {
				t.Errorf("%s: got error %v after %v, want an error after %v", client, err, took, want)
			}
		})
	}
}

func TestOnlyAllowedNetworksAreAnswered(t *testing.T) {
	s, refused := newServer(t, Options{Allow: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}})
	for client, want := range map[string]bool{"10.1.2.3": true, "::ffff:10.1.2.3": true, "127.0.0.1": true, "::1": true, "192.0.2.1": false, "2001:db8::1": false} {
		if got := s.isAllowed(addrOf(&net.UDPAddr{IP: net.ParseIP(client)})); got != want {
			t.Errorf("%s is answered: %t", client, got)
		}
	}
	if refused[RefusedNetwork] != 2 {
		t.Errorf("counted %v", refused)
	}
}

// The source of a query over UDP may be forged, to have its owner flooded with answers.
func TestNetworkThatAsksTooOftenGetsShortAnswers(t *testing.T) {
	s, refused := newServer(t, Options{Rate: 2})
	query := question("_payments._tcp.rollcall.internal.", dns.TypeSRV).SetEdns0(1232, false)
	now := time.Now()
	for i, tt := range []struct {
		client string
		short  bool
	}{{"10.0.0.1", false}, {"10.0.0.2", false}, {"10.0.0.3", true}, {"10.0.1.1", false}, {"2001:db8::1", false}, {"2001:db8::2", false}, {"2001:db8:0:1::1", true}, {"2001:db8:0:100::1", false}} {
		a := s.answerUDP(query, netip.MustParseAddr(tt.client), now)
		if a.Truncated != tt.short || (len(a.Answer) == 0) != tt.short || (tt.short && len(pack(t, a)) > len(pack(t, query))) {
			t.Errorf("query %d, of %s: %v", i, tt.client, a)
		}
	}
	if refused[RefusedRate] != 2 {
		t.Errorf("counted %v", refused)
	}
}

// Each kind of bad datagram takes a different path through the library, and every path must give its slot back. Responses
// get no reply, because two servers could otherwise answer each other forever.
func TestBadDatagramsGetAnErrorOrNothingAndUseUpNoSlot(t *testing.T) {
	s, _ := newServer(t, Options{})
	conn, err := dns.Dial("udp", "127.0.0.1:"+serve(t, s, "127.0.0.1"))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(time.Minute))
	good := question("payments.rollcall.internal.", dns.TypeA)
	response, update, twoQuestions := good.Copy(), good.Copy(), good.Copy()
	response.Response, update.Opcode = true, dns.OpcodeUpdate
	twoQuestions.Question = append(twoQuestions.Question, good.Question[0])
	const noReply = -1
	for range 2 * maxUDPQueries {
		for _, tt := range []struct {
			name  string
			msg   []byte
			rcode int
		}{
			{"a response", pack(t, response), noReply},
			{"half a header", pack(t, good)[:headerSize/2], noReply},
			{"half a question", pack(t, good)[:headerSize+5], dns.RcodeFormatError},
			{"two questions", pack(t, twoQuestions), dns.RcodeFormatError},
			{"an update", pack(t, update), dns.RcodeNotImplemented},
			{"a query", pack(t, good), dns.RcodeSuccess},
		} {
			if _, err := conn.Write(tt.msg); err != nil {
				t.Fatal(err)
			}
			if tt.rcode == noReply {
				continue // An unexpected reply would be read in place of a later one.
			}
			if a, err := conn.ReadMsg(); err != nil || a.Rcode != tt.rcode {
				t.Fatalf("%s was answered with %v, %v", tt.name, a, err)
			}
		}
	}
}

func TestUDPQueriesBeyondTheLimitWait(t *testing.T) {
	s, _ := newServer(t, Options{Rate: 1})
	// A rate-limited query calls Refused from its handler, which lets the test hold the handlers.
	var inProgress atomic.Int32
	entered, proceed := make(chan struct{}, 4*maxUDPQueries), make(chan struct{})
	s.Refused = func(string) {
		if n := inProgress.Add(1); n > maxUDPQueries {
			t.Errorf("%d queries are in progress", n)
		}
		entered <- struct{}{}
		<-proceed
		inProgress.Add(-1)
	}
	conn, err := dns.Dial("udp", "127.0.0.1:"+serve(t, s, "127.0.0.1"))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	defer close(proceed)
	send := func() { _ = conn.WriteMsg(question("payments.rollcall.internal.", dns.TypeA)) }
	for held := 0; held < maxUDPQueries; {
		send()
		select {
		case <-entered:
			held++
		case <-time.After(10 * time.Millisecond): // The query was within the rate limit.
		}
	}
	for range 20 {
		send()
	}
	proceed <- struct{}{}
	<-entered
}

func TestServicesWithoutANameAreLoggedOnce(t *testing.T) {
	s, _ := newServer(t, Options{})
	var log bytes.Buffer
	s.Logger = slog.New(slog.NewTextHandler(&log, nil))
	for range 3 {
		s.rebuildZone(registrytest.Settled(serviceOf("a.b", "10.0.0.1:80"), serviceOf("web", "10.0.0.1:80")))
	}
	if n := bytes.Count(log.Bytes(), []byte("service=a.b")); n != 1 || bytes.Contains(log.Bytes(), []byte("service=web")) {
		t.Errorf("logged %d times: %s", n, log.String())
	}
}
