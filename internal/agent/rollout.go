package agent

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/agentproto"
)

// rolloutTimeout limits a query to the EDS server, which in turn queries its peers.
const rolloutTimeout = 4 * time.Second

// serverConn is the reporter's connection to an EDS server.
type serverConn struct {
	host      string
	transport http.RoundTripper
}

// rollout asks the EDS server whether an endpoint is served, and which clients have acknowledged it. s may be nil.
func (s *serverConn) rollout(ctx context.Context, service string, addr netip.AddrPort) (r agentproto.Rollout, err error) {
	err = s.query(ctx, url.Values{agentproto.ParamService: {service}, agentproto.ParamAddr: {addr.String()}}, &r)
	return r, err
}

// serviceState asks the EDS server whether only one copy of a service gets connections. s may be nil.
func (s *serverConn) serviceState(ctx context.Context, service string) (state agentproto.ServiceState, err error) {
	err = s.query(ctx, url.Values{agentproto.ParamService: {service}}, &state)
	return state, err
}

func (s *serverConn) query(ctx context.Context, query url.Values, into any) error {
	if s == nil {
		return errors.New("the agent is not connected to any EDS server")
	}
	ctx, cancel := context.WithTimeout(ctx, rolloutTimeout)
	defer cancel()
	if err := getJSON(ctx, s.transport, "http://"+s.host+agentproto.RolloutPath+"?"+query.Encode(), into); err != nil {
		return fmt.Errorf("query the EDS server at %s: %w", s.host, err)
	}
	return nil
}
