package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/cmd/internal/agent/containers"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
)

const (
	speakAgain  = 50 * time.Millisecond // after a connection that ended; doubles up to speakSeldom
	speakSeldom = 2 * time.Second
	unheardFor  = 5 * time.Second      // before that is a warning
	together    = 5 * time.Millisecond // for which changes are collected

	// An EDS server that says nothing for serverSilent is asked, and has serverGone to answer.
	serverSilent, serverGone = time.Second, time.Second
)

// speaker keeps a table at one EDS server, and finds another one when that is gone.
type speaker struct {
	pool   *gossip.Pool
	table  *table
	relay  *relay // speaks with the same server
	logger *slog.Logger

	session int64       // the number of the last one
	failed  []uuid.UUID // servers at which one has ended, until all have had their turn
	others  others
}

func (s *speaker) run(ctx context.Context) {
	pause, heard, warned := speakAgain, time.Now(), time.Time{}
	for ctx.Err() == nil {
		server, changed := s.choose(s.pool.Members()), s.pool.Changed()
		err := errNoServer
		if server == nil {
			s.relay.unheard(err)
		} else {
			began := time.Now()
			changed, err = nil, s.speak(ctx, server)
			if time.Since(began) > speakSeldom {
				pause, heard, s.failed = speakAgain, time.Now(), nil
			}
			s.failed = append(s.failed, server.ID)
		}
		if now := time.Now(); ctx.Err() == nil && now.Sub(heard) > unheardFor && now.Sub(warned) > time.Minute {
			s.logger.Warn("no EDS server hears this agent: what it has registered is served on, and what starts is not served yet", "err", err)
			warned = now
		}
		select {
		case <-time.After(pause):
			pause = min(2*pause, speakSeldom)
		case <-changed: // one may be there now
		case <-ctx.Done():
		}
	}
}

var errNoServer = errors.New("there is none in the pool: see --join")

// choose returns an EDS server that is alive, and one that has not failed lately if there is any; nil if there is none. Gossip calls
// a dead one alive for seconds, and one of an earlier release always.
func (s *speaker) choose(members []*fleet.Member) *fleet.Member {
	servers := serversOf(members)
	if fresh := slices.DeleteFunc(slices.Clone(servers), func(m *fleet.Member) bool { return slices.Contains(s.failed, m.ID) }); len(fresh) > 0 {
		servers = fresh
	} else {
		s.failed = nil
	}
	if len(servers) == 0 {
		return nil
	}
	return servers[rand.N(len(servers))]
}

func serversOf(members []*fleet.Member) (servers []*fleet.Member) {
	for _, m := range members {
		if m.Role == fleet.RoleEDS && m.Liveness == fleet.Alive && m.Quarantine == "" && m.Endpoint.Health != fleet.Draining {
			servers = append(servers, m)
		}
	}
	return servers
}

// through is a transport with one connection, which is a tunnel to server.
func through(pool *gossip.Pool, server *fleet.Member) *http.Transport {
	var opened atomic.Bool
	t := &http.Transport{
		Protocols: new(http.Protocols),
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			if opened.Swap(true) {
				return nil, errors.New("the connection has ended") // the speaker opens the next one
			}
			return pool.Tunnel(ctx, server)
		},
		DisableCompression: true, // programs say what they accept
		HTTP2: &http.HTTP2Config{
			SendPingTimeout: serverSilent, PingTimeout: serverGone, StrictMaxConcurrentRequests: true,
			MaxReceiveBufferPerStream: 64 << 10, // of which a program that reads slowly takes as much
		},
	}
	t.Protocols.SetUnencryptedHTTP2(true)
	return t
}

// speak keeps the table at server, until that is gone or ctx ends.
func (s *speaker) speak(ctx context.Context, server *fleet.Member) (err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	transport := through(s.pool, server)
	defer transport.CloseIdleConnections()
	defer func() { s.relay.unheard(err) }()
	body, lines := io.Pipe()
	host := server.Gossip.String()
	s.session = max(s.session+1, time.Now().UnixNano()) // that of an agent before this one was lower
	about := url.Values{agentproto.ParamEngine: {containers.SocketOf(s.table.opts.Socket)}, agentproto.ParamSession: {strconv.FormatInt(s.session, 10)}}
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+host+agentproto.Path+"?"+about.Encode(), body)
	if err != nil {
		return err
	}
	answer, err := transport.RoundTrip(r)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		return fmt.Errorf("the EDS server at %s answers %s", server.Gossip, answer.Status)
	}
	s.logger.Info("an EDS server hears this agent", "server", server.Gossip)
	s.relay.heard(host, transport)
	var writing sync.WaitGroup
	defer writing.Wait()
	defer cancel()
	writing.Go(func() {
		defer cancel()
		lines.CloseWithError(s.write(ctx, lines))
	})
	writing.Go(func() { s.others.try(ctx, server.ID) })
	err = agentproto.Read(answer.Body, func(said agentproto.Said) error {
		s.session = max(s.session, said.Session)
		s.table.heard(said)
		return nil
	})
	return fmt.Errorf("the EDS server at %s has ended the connection: %w", host, cmp.Or(err, io.EOF))
}

// write sends the table, and then its changes.
func (s *speaker) write(ctx context.Context, to io.Writer) error {
	out, sent, told := agentproto.Writer{To: to}, make(map[netip.AddrPort]agentproto.Entry), false
	for {
		now, complete := s.table.entries()
		for _, line := range changes(sent, now) {
			if err := out.Write(line); err != nil {
				return err
			}
		}
		if complete && !told {
			if told = true; out.Write(agentproto.Entry{State: agentproto.All}) != nil {
				return io.ErrClosedPipe
			}
		}
		select {
		case <-s.table.changed:
		case <-ctx.Done():
			return ctx.Err()
		}
		select {
		case <-time.After(together):
		case <-ctx.Done():
		}
	}
}
