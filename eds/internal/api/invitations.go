package api

import (
	"cmp"
	"crypto/subtle"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gorilla/mux"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/joinserver"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/reports/observed"
	"github.com/rollcall-fleet/rollcall/eds/internal/web/sender"
	"github.com/rollcall-fleet/rollcall/internal/auth"
)

// requireAuthorityProof returns an error unless the caller has shown that it can read the CA's key. An invitation with
// the role eds hands out that key, and one with the permission HTTPS the sites' keys, so a certificate or a token is not
// enough to create either.
func (a *apiHandler) requireAuthorityProof(r *http.Request, invite client.Invite) error {
	invite.Authority = string(a.JoinServer.Authority.Export())
	want, err := invite.AuthorityProof()
	if err != nil {
		return err
	}
	if subtle.ConstantTimeCompare([]byte(r.Header.Get(client.AuthorityProofHeader)), []byte(want)) != 1 {
		reason := "an invitation with the role eds grants access to the key of the fleet's CA"
		if invite.HTTPS {
			reason = "an invitation with --https grants access to the sites' private keys"
		}
		return problemf(http.StatusForbidden,
			"%s: run `rollcall invite` of this release on an EDS server's machine, as root or as the server's user", reason)
	}
	return nil
}

func (a *apiHandler) viewInvitation(i joinserver.Invitation) client.OpenInvitation {
	v := client.OpenInvitation{
		ID:        i.ID,
		Server:    a.JoinServer.Servers()[0].HTTP,
		Role:      string(i.Role),
		CreatedBy: i.CreatedBy,
		Uses:      i.MaxUses,
		UsedBy:    []string{},
		Until:     i.ExpiresAt.Truncate(time.Second),
		HTTPS:     i.HTTPS,
	}
	for _, u := range i.Uses {
		v.UsedBy = append(v.UsedBy, u.Name)
	}
	if i.From.IsValid() {
		v.From = i.From.String()
	}
	return v
}

func (a *apiHandler) listInvitations(w http.ResponseWriter, r *http.Request) error {
	servers, err := a.peersToAsk(r)
	if err != nil {
		return err
	}
	list := client.OpenInvitations{Invitations: []client.OpenInvitation{}}
	for _, i := range a.JoinServer.Store.OpenInvitations(time.Now()) {
		list.Invitations = append(list.Invitations, a.viewInvitation(i))
	}
	answers, unreachable := askPeersAboutInvitations[client.OpenInvitations](a, r, servers, http.MethodGet, "/invitations")
	for _, answer := range answers {
		list.Invitations = append(list.Invitations, answer.Invitations...)
	}
	list.Unreachable = unreachable
	slices.SortFunc(list.Invitations, func(a, b client.OpenInvitation) int {
		return cmp.Or(a.Until.Compare(b.Until), cmp.Compare(a.ID, b.ID))
	})
	return writeJSON(w, http.StatusOK, list)
}

func (a *apiHandler) cancelInvitation(w http.ResponseWriter, r *http.Request) error {
	actor, err := sender.Name(r)
	if err != nil {
		return err
	}
	servers, err := a.peersToAsk(r)
	if err != nil {
		return err
	}
	id := mux.Vars(r)["id"]
	invitation, found, err := a.JoinServer.Store.CancelInvitation(id, actor, time.Now())
	if err != nil {
		return err
	}
	if !found {
		return a.cancelInvitationAtPeers(w, r, servers, id)
	}
	a.Logger.Info("invitation cancelled by an operator", "invitation", id, "actor", actor, "remote", r.RemoteAddr)
	event := override.AuditEvent{Action: override.InvitationCancelled, Key: id, Actor: actor}
	if err := a.Overrides.RecordEvent(event); err != nil {
		return fmt.Errorf("the invitation was cancelled but the audit log could not be written: %w", err)
	}
	return writeJSON(w, http.StatusOK, a.viewInvitation(invitation))
}

func (a *apiHandler) cancelInvitationAtPeers(
	w http.ResponseWriter, r *http.Request, servers []observed.Server, id string,
) error {
	path := "/invitations/" + url.PathEscape(id)
	cancelled, unreachable := askPeersAboutInvitations[client.OpenInvitation](a, r, servers, http.MethodDelete, path)
	switch {
	case len(cancelled) > 0:
		return writeJSON(w, http.StatusOK, cancelled[0])
	case len(unreachable) > 0:
		return problemf(http.StatusBadGateway, "invitation %.60q was not found, but these EDS servers did not respond "+
			"and may have it: %s", id, strings.Join(unreachable, ", "))
	default:
		return problemf(http.StatusNotFound, "no open invitation has the id %.60q: `rollcall invitations` lists them", id)
	}
}

// peersToAsk returns the other EDS servers, or none if the request has the parameter local=true. It rejects any other
// parameter, so that a request with dry_run, for example, does not cancel an invitation.
func (a *apiHandler) peersToAsk(r *http.Request) ([]observed.Server, error) {
	query, err := readQuery(r, "local")
	if err != nil {
		return nil, err
	}
	isLocal, err := parseBool("local", cmp.Or(query.Get("local"), "false"))
	if err != nil || isLocal {
		return nil, err
	}
	return a.Peers.Servers(), nil
}

// askPeersAboutInvitations repeats a request at the other EDS servers, because each stores only its own invitations. It
// returns their successful responses, and the gossip addresses of those that failed with anything but a 404. The
// repeated requests have the parameter local=true, and are not repeated again.
func askPeersAboutInvitations[T any](
	a *apiHandler, r *http.Request, servers []observed.Server, method, path string,
) (answers []T, failed []string) {
	caller, _ := auth.IdentityOf(r.Context()) // A server that admits machines always authenticates its callers.
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, server := range servers {
		wg.Go(func() {
			var answer T
			resp, err := a.Peers.Proxy(r.Context(), server.ID, method, path+"?local=true", caller)
			mu.Lock()
			defer mu.Unlock()
			switch {
			case err == nil && resp.Status == http.StatusNotFound:
			case err == nil && resp.Status == http.StatusOK && json.Unmarshal(resp.Body, &answer) == nil:
				answers = append(answers, answer)
			default:
				failed = append(failed, server.Address)
			}
		})
	}
	wg.Wait()
	slices.Sort(failed)
	return answers, failed
}
