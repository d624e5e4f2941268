package client

import (
	"context"
	"net/http"
	"net/url"
	"time"
)

// Machine is a machine that has joined the fleet. An operator creates an Invitation, and the machine exchanges the
// invitation's token for a certificate.
type Machine struct {
	Name string `json:"name"`
	// Key is the fingerprint of the machine's public key. It distinguishes machines with the same name.
	Key     string `json:"key"`
	Role    string `json:"role"`       // One of upstream, envoy, eds or operator.
	Address string `json:"ip_address"` // The address from which it last connected.
	// The id of the invitation that it used and who created it, in the form "ID of CREATOR".
	Invitation string     `json:"invitation"`
	Joined     time.Time  `json:"joined"`
	Until      time.Time  `json:"until"`                // When the certificate that it last presented expires.
	Revoked    *time.Time `json:"revoked,omitempty"`    // When it was revoked, or nil.
	RevokedBy  string     `json:"revoked_by,omitempty"` // Who revoked it.

	Left time.Time `json:"left,omitzero"` // When it ran `rollcall leave`, or zero.
	// KnowsGossipKey is true for a revoked machine until the EDS servers have removed the gossip keys that it has.
	KnowsGossipKey bool `json:"knows_gossip_key,omitzero"`
	You            bool `json:"you,omitzero"`   // The request was made with this machine's certificate.
	HTTPS          bool `json:"https,omitzero"` // An invitation has allowed it to receive the sites' private keys.
}

// Invite holds the parameters with which Client.Invite creates an Invitation.
type Invite struct {
	Role string `json:"role,omitempty"` // Defaults to upstream.
	For  string `json:"for,omitempty"`  // How long the invitation is valid, such as 1h.
	Uses int    `json:"uses,omitempty"` // Defaults to 1.
	// The IP address of the only machine that may use it. Empty means any.
	From string `json:"ip_address,omitempty"`
	// HTTPS allows the machine to receive the private keys of the automatic certificates. The role eds includes that.
	HTTPS bool `json:"https,omitzero"`
	// For the role eds and for HTTPS: the contents of the file "authority" in an EDS server's machine directory, which only
	// root and the server's user can read. The client sends only a proof that it has them (see AuthorityProof).
	Authority string `json:"-"`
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

	// Key is the fingerprint of a new key for encrypting gossip, and is unrelated to Machine.Key. The new key is needed
	// because the revoked machine has the old ones. The other members receive it within a minute, and the EDS servers
	// then switch to it and remove the old keys. Key is empty if the machine had no gossip key, or if another EDS
	// server will create the new key.
	Key string `json:"key,omitempty"`

	Aftermath *Aftermath `json:"aftermath,omitzero"`
}

// Aftermath lists what revoking a machine leaves in place.
type Aftermath struct {
	Overrides []Override `json:"overrides,omitempty"` // The active overrides that the machine has made.
	Invited   []Machine  `json:"invited,omitempty"`   // The machines that it has invited.
	Namesakes []Machine  `json:"namesakes,omitempty"` // Newer machines with the same host name.
}

// Machines returns the machines that have joined.
func (c *Client) Machines(ctx context.Context) (Answer[[]Machine], error) {
	return get[[]Machine](ctx, c, "/machines", nil, "machines") // The list is in the response's "machines" field.
}

// Invite creates an invitation. Only the EDS server that handles this request accepts its token, and Invitation.Server
// says which one that is.
func (c *Client) Invite(ctx context.Context, i Invite) (Answer[Invitation], error) {
	proof, err := i.AuthorityProof()
	if err != nil {
		return Answer[Invitation]{}, err
	}
	return fetch[Invitation](ctx, c, request{method: http.MethodPost, path: "/invitations", body: i, proof: proof}, "")
}

// RevokeMachine makes all EDS servers reject a machine. name is the machine's name or a prefix of its key.
func (c *Client) RevokeMachine(ctx context.Context, name string) (Answer[Revocation], error) {
	return fetch[Revocation](ctx, c, request{method: http.MethodDelete, path: "/machines/" + url.PathEscape(name)}, "")
}
