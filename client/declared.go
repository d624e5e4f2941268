package client

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
)

// Plan lists the steps that make the fleet's overrides match a declaration. A declaration is a document, usually kept
// in a file, that lists all the overrides that one person or tool wants. That person or tool is the owner of those
// overrides.
type Plan struct {
	Owner     string     `json:"owner"`
	Steps     []PlanStep `json:"steps"`
	Conflicts []PlanStep `json:"conflicts,omitempty"` // Overrides that other actors have set differently.
	Same      int        `json:"same"`                // The number of overrides that already match.
	Owned     int        `json:"owned"`               // The number of overrides that the owner had before.
	Expired   int        `json:"expired,omitzero"`    // The number of overrides skipped because they have expired.
	Warnings  []string   `json:"warnings,omitempty"`
}

// PlanStep is a change to one override.
type PlanStep struct {
	// Action is create, change, revoke or take. Take transfers an unchanged override to the owner.
	Action string    `json:"action"`
	Before *Override `json:"before,omitempty"` // Nil for create, unless another actor revoked the override.
	After  *Override `json:"after,omitempty"`  // Nil for revoke.
}

// Applied is the result of Declare.
type Applied struct {
	Plan Plan `json:"plan"`
}

// Others says what Declare does with overrides that other actors have set or changed.
type Others string

// These are the values of Others.
const (
	// RefuseOthers makes Declare fail if such an override differs from the declared one.
	RefuseOthers Others = ""
	ForceOthers  Others = "force" // ForceOthers overwrites such overrides and transfers them to the owner.
	// ImportOthers transfers the matching overrides to the owner, and changes nothing else.
	ImportOthers Others = "import"
)

// AllDeclared returns the active overrides of all operators as one document, in the format that
// docs/overrides.md describes.
func (c *Client) AllDeclared(ctx context.Context) (Answer[json.RawMessage], error) {
	return get[json.RawMessage](ctx, c, "/declared", nil, "")
}

// Declared returns the overrides that an owner has declared. The owner is the name of a certificate or a token, or
// Options.Actor if the server requires neither. The ETag covers the whole document.
func (c *Client) Declared(ctx context.Context, owner string) (Answer[json.RawMessage], error) {
	return get[json.RawMessage](ctx, c, declaredPath(owner), nil, "")
}

// Declare makes the owner's overrides match the declaration in the state argument. The owner must be the caller.
// Terms.For, Terms.Until, Terms.Reason and Terms.Ahead do not apply.
func (c *Client) Declare(
	ctx context.Context,
	owner string,
	state json.RawMessage,
	others Others,
	terms Terms,
) (Answer[Applied], error) {
	query := url.Values{}
	if others != RefuseOthers {
		query.Set(string(others), "true")
	}
	return write[Applied](ctx, c, request{
		method: http.MethodPut,
		path:   declaredPath(owner),
		query:  query,
		body:   state,
	}, terms)
}

// Diff returns what Declare would do for an owner. It changes nothing, so the viewer role is enough.
func (c *Client) Diff(ctx context.Context, owner string, state json.RawMessage) (Answer[Preview], error) {
	return fetch[Preview](ctx,
		c, request{method: http.MethodPost, path: "/diff/" + url.PathEscape(owner), body: state}, "")
}

func declaredPath(owner string) string { return "/declared/" + url.PathEscape(owner) }
