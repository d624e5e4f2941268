package overridejson

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/config/shellword"
)

// The fields "allow" and "users" of a patch or a file describe a fleet.AccessList. They become a value of forward_auth before
// the patch is applied, so every rule about logins covers them.
const (
	fieldAllow = "allow"
	fieldUsers = "users"
	fieldLogin = "forward_auth"
)

var errTwoLogins = errors.New("forward_auth cannot be combined with allow or users, because a service has one login")

// AccessEdit is what a patch asks of a service's access list. A nil AccessEdit asks for nothing.
type AccessEdit struct {
	service                 string
	setsNetworks, setsUsers bool
	// given has the networks, and a new hash for each user, which applies if the user is new or in renewed.
	given     fleet.AccessList
	renewed   []string
	passwords map[string]string // The passwords that belong to the hashes in given.
}

// TakeAccessEdit removes the fields "allow" and "users" from a patch for a service's settings, and puts a placeholder for
// forward_auth in their place. It returns nil if p has neither field.
func (p Patch) TakeAccessEdit(service string) (*AccessEdit, error) {
	e := &AccessEdit{service: service, setsNetworks: p[fieldAllow] != nil, setsUsers: p[fieldUsers] != nil}
	if !e.setsNetworks && !e.setsUsers {
		return nil, nil
	}
	if p[fieldLogin] != nil {
		return nil, override.InField(fieldLogin, errTwoLogins)
	}
	networksErr := override.InField(fieldAllow, e.readNetworks(p[fieldAllow]))
	usersErr := override.InField(fieldUsers, e.readUsers(p[fieldUsers]))
	if err := errors.Join(networksErr, usersErr); err != nil {
		return nil, err
	}
	p.replaceListFields(fleet.AccessList{})
	return e, nil
}

func (e *AccessEdit) readNetworks(v jsontext.Value) error {
	items, err := e.readItems(fieldAllow, v)
	for i, text := range items {
		err := e.given.AddNetwork(text)
		if ambiguous, ok := errors.AsType[fleet.HostBitsError](err); ok {
			with := func(meant fmt.Stringer) string {
				return e.command(fieldAllow, strings.Join(slices.Concat(items[:i], []string{meant.String()}, items[i+1:]), ","))
			}
			return fmt.Errorf("allow: %w: run `%s` or `%s`", err, with(ambiguous.Network.Addr()), with(ambiguous.Network.Masked()))
		}
		if errors.Is(err, fleet.ErrEveryone) {
			return fmt.Errorf("allow: %w: passwords work from anywhere, and `%s` removes the login", err, e.command("forward-auth", "auto"))
		}
		if err != nil {
			return fmt.Errorf("allow: %w", err)
		}
	}
	return err
}

func (e *AccessEdit) readUsers(v jsontext.Value) error {
	items, err := e.readItems(fieldUsers, v)
	e.passwords = make(map[string]string)
	for _, text := range items {
		name, isRenewed := strings.CutSuffix(text, ":new")
		if err := fleet.CheckUser(name); err != nil {
			return fmt.Errorf("users: %w", err)
		}
		password, hash := fleet.NewPassword()
		if err := e.given.SetUser(name, hash); err != nil {
			return fmt.Errorf("users: %w", err)
		}
		e.passwords[name] = password
		if isRenewed {
			e.renewed = append(e.renewed, name)
		}
	}
	return err
}

// readItems refuses an empty list, which is more likely an unset variable in a script than a wish to revoke everyone.
func (e *AccessEdit) readItems(field string, v jsontext.Value) ([]string, error) {
	items, err := listItems(field, v)
	if err == nil && len(items) == 0 && v != nil && !isNull(v) {
		return nil, fmt.Errorf("%s is empty: to remove the list, run `%s` (null in JSON)", field, e.command(field, "auto"))
	}
	return items, err
}

func (e *AccessEdit) command(flag, value string) string {
	return shellword.Join([]string{"rollcall", "set", e.service, "--" + flag, value})
}

// Resolve returns p with the login that results from editing prev. A list that the edit does not mention stays as it is in
// prev, so prev must be read in the transaction that stores the result.
func (e *AccessEdit) Resolve(p Patch, prev override.Override) (Patch, error) {
	if e == nil {
		return p, nil
	}
	was, _ := prev.AccessList()
	next := was
	if e.setsNetworks {
		next.Networks = e.given.Networks
	}
	if e.setsUsers {
		if err := e.checkRenewalRevokesNobody(was); err != nil {
			return nil, override.InField(fieldUsers, err)
		}
		next.Users = maps.Clone(e.given.Users)
		for name := range next.Users {
			if hash, exists := was.Users[name]; exists && !slices.Contains(e.renewed, name) {
				next.Users[name] = hash
			}
		}
	}
	if next.IsEmpty() {
		return nil, fmt.Errorf("%s would have no users and no networks, so nobody would get in: to remove its login and "+
			"let everyone in, run `%s`", e.service, e.command("forward-auth", "auto"))
	}
	p = maps.Clone(p)
	p.replaceListFields(next)
	return p, nil
}

// checkRenewalRevokesNobody refuses a list that only asks for new passwords, but leaves out other users. Its author probably
// does not know that the list replaces all users, and the others' passwords could not be brought back.
func (e *AccessEdit) checkRenewalRevokesNobody(was fleet.AccessList) error {
	omitted := slices.DeleteFunc(was.UserNames(), func(name string) bool { return slices.Contains(e.renewed, name) })
	if len(e.renewed) == 0 || len(e.renewed) < len(e.given.Users) || len(omitted) == 0 {
		return nil
	}
	whole := append(omitted, strings.Join(e.renewed, ":new,")+":new")
	return fmt.Errorf("users replaces the whole list, so this would also revoke the other users: to keep them, run `%s`; "+
		"to revoke them, first run `%s`", e.command(fieldUsers, strings.Join(whole, ",")), e.command(fieldUsers, strings.Join(e.renewed, ",")))
}

// NewPasswords returns the passwords that the edit has put into the stored override, by user.
func (e *AccessEdit) NewPasswords(stored override.Override) map[string]string {
	if e == nil {
		return nil
	}
	list, _ := stored.AccessList()
	passwords := maps.Clone(e.passwords)
	maps.DeleteFunc(passwords, func(name, _ string) bool { return list.Users[name] != e.given.Users[name] })
	return passwords
}

// takeDeclaredAccessList replaces a file's fields "allow" and "users" with forward_auth. A file has the whole list, and each
// user's hash. The error begins with the name of the field.
func (p Patch) takeDeclaredAccessList() error {
	if p[fieldAllow] == nil && p[fieldUsers] == nil {
		return nil
	}
	if p[fieldLogin] != nil {
		return errTwoLogins
	}
	var list fleet.AccessList
	read := func(field string, add func(string) error) error {
		items, err := listItems(field, p[field])
		if err == nil && len(items) == 0 && p[field] != nil {
			return fmt.Errorf("%s is empty: add an entry, or remove the field", field)
		}
		for _, text := range items {
			if err := add(text); err != nil {
				return fmt.Errorf("%s: %w", field, err)
			}
		}
		return err
	}
	if err := errors.Join(read(fieldAllow, list.AddNetwork), read(fieldUsers, list.AddUser)); err != nil {
		return err
	}
	p.replaceListFields(list)
	return nil
}

func (p Patch) replaceListFields(list fleet.AccessList) {
	delete(p, fieldAllow)
	delete(p, fieldUsers)
	p[fieldLogin], _ = json.Marshal(list.ForwardAuth()) // The value is ASCII.
}

// listItems decodes a list of strings, or one string whose items are separated by commas. v may be nil or null.
func listItems(field string, v jsontext.Value) (items []string, err error) {
	var texts []string
	switch v.Kind() {
	case 0:
	case '"':
		texts = make([]string, 1)
		err = decodeField(v, field, "a string", &texts[0])
	default:
		err = decodeField(v, field, "a list of strings", &texts)
	}
	for item := range strings.SplitSeq(strings.Join(texts, ","), ",") {
		if item = strings.TrimSpace(item); item != "" {
			items = append(items, item)
		}
	}
	return items, err
}
