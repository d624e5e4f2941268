package client

import (
	"context"
	"net/http"
	"net/url"
	"time"
)

// Machine is a machine that has joined the fleet with an invitation.
type Machine struct {
	Name       string     `json:"name"`
	Key        string     `json:"key"`        // Distinguishes machines with the same name.
	Role       string     `json:"role"`       // One of upstream, envoy, eds or operator.
	Address    string     `json:"ip_address"` // The address from which it last connected.
	Invitation string     `json:"invitation"` // The invitation's id and who created it.
	Joined     time.Time  `json:"joined"`
	Until      time.Time  `json:"until"`                // When its certificate expires, unless it is renewed.
	Revoked    *time.Time `json:"revoked,omitempty"`    // When it was revoked, or nil.
	RevokedBy  string     `json:"revoked_by,omitempty"` // Who revoked it.
}

// Invite is a request for an invitation.
type Invite struct {
	Role string `json:"role,omitempty"` // Defaults to upstream.
	For  string `json:"for,omitempty"`  // How long the invitation is valid, such as 1h.
	Uses int    `json:"uses,omitempty"` // Defaults to 1.
	// The IP address of the only machine that may use it. Empty means any.
	From string `json:"ip_address,omitempty"`
}

// Invitation lets a machine that presents the token join the fleet.
type Invitation struct {
	ID     string    `json:"id"` // Identifies the token without revealing it.
	Token  string    `json:"token"`
	Server string    `json:"server"` // The server to join, which is the only one that accepts the token.
	Role   string    `json:"role"`
	Uses   int       `json:"uses"`
	Until  time.Time `json:"until"`
}

// Revocation is the result of revoking a machine.
type Revocation struct {
	Machine Machine `json:"machine"`

	// Key is the fingerprint of a new gossip key, which is needed because the revoked machine has the old ones. The
	// other members receive it within a minute. You should then call UseKey with it, and remove the old keys. Key is
	// empty if the machine had no gossip key.
	Key string `json:"key,omitempty"`
}

// Machines returns the machines that have joined.
func (c *Client) Machines(ctx context.Context) (Answer[[]Machine], error) {
	return get[[]Machine](ctx, c, "/machines", nil, "machines")
}

// Invite creates an invitation on the responding server.
func (c *Client) Invite(ctx context.Context, i Invite) (Answer[Invitation], error) {
	return fetch[Invitation](ctx, c, request{method: http.MethodPost, path: "/invitations", body: i}, "")
}

// RevokeMachine makes all EDS servers reject a machine. name is the machine's name or a prefix of its key.
func (c *Client) RevokeMachine(ctx context.Context, name string) (Answer[Revocation], error) {
	return fetch[Revocation](ctx, c, request{method: http.MethodDelete, path: "/machines/" + url.PathEscape(name)}, "")
}
