package client

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"strings"
	"time"
)

// AuthorityProofHeader is the header of POST /invitations that carries the result of Invite.AuthorityProof.
const AuthorityProofHeader = "X-Rollcall-Authority-Proof"

// AuthorityProof returns a value that shows that the caller has i.Authority, without revealing it. The proof is valid
// only for the address in i.From. It is empty if i.Authority is empty.
func (i Invite) AuthorityProof() (string, error) {
	if i.Authority == "" {
		return "", nil
	}
	var secrets struct {
		Seed []byte `json:"eds"`
	}
	if json.Unmarshal([]byte(i.Authority), &secrets) != nil || len(secrets.Seed) == 0 {
		// The JSON error is omitted, because it could quote a secret.
		return "", errors.New(`the file "authority" in the machine directory is damaged`)
	}
	mac := hmac.New(sha256.New, secrets.Seed)
	purpose := "invite eds "
	if i.HTTPS && !strings.EqualFold(i.Role, "eds") {
		purpose = "invite https "
	}
	mac.Write([]byte(purpose + i.From))
	return hex.EncodeToString(mac.Sum(nil)), nil
}

// OpenInvitation describes an invitation with which a machine can still join. It does not include the token.
type OpenInvitation struct {
	ID        string    `json:"id"`
	Server    string    `json:"server"` // The API address of the only EDS server that accepts the token.
	Role      string    `json:"role"`
	CreatedBy string    `json:"created_by"`
	Uses      int       `json:"uses"`                 // How many machines may use it in total.
	UsedBy    []string  `json:"used_by"`              // The names of the machines that have used it.
	From      string    `json:"ip_address,omitempty"` // The address of the only machine that may use it, if any.
	Until     time.Time `json:"until"`
	HTTPS     bool      `json:"https,omitzero"` // See Invite.HTTPS.
}

// OpenInvitations lists the invitations of all EDS servers that can still be used.
type OpenInvitations struct {
	Invitations []OpenInvitation `json:"invitations"`
	// The gossip addresses of the EDS servers whose invitations are missing, because they did not respond.
	Unreachable []string `json:"unreachable,omitempty"`
}

// Invitations returns the invitations that can still be used.
func (c *Client) Invitations(ctx context.Context) (Answer[OpenInvitations], error) {
	return get[OpenInvitations](ctx, c, "/invitations", nil, "")
}

// CancelInvitation makes an invitation's token invalid. Machines that have already used it stay in the fleet.
func (c *Client) CancelInvitation(ctx context.Context, id string) (Answer[OpenInvitation], error) {
	return fetch[OpenInvitation](ctx, c, request{method: http.MethodDelete, path: "/invitations/" + url.PathEscape(id)}, "")
}
