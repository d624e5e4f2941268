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
	if s == nil {
		return r, errors.New("the agent is not connected to any EDS server")
	}
	ctx, cancel := context.WithTimeout(ctx, rolloutTimeout)
	defer cancel()
	query := url.Values{agentproto.ParamService: {service}, agentproto.ParamAddr: {addr.String()}}
	if err := getJSON(ctx, s.transport, "http://"+s.host+agentproto.RolloutPath+"?"+query.Encode(), &r); err != nil {
		return r, fmt.Errorf("query the EDS server at %s: %w", s.host, err)
	}
	return r, nil
}
