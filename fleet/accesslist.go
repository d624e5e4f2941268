package fleet

import (
	"crypto/rand"
	"crypto/sha1" // #nosec G505 -- see NewPassword
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
)

const (
	// BuiltInLogin takes the place of a login service's name if Envoy checks an [AccessList] by itself. No service may have
	// this name.
	BuiltInLogin = "@rollcall"
	// AccessListMarker begins the value of ForwardAuth for an AccessList, as in "@rollcall/198.51.100.0/24,ann=HASH". The lists
	// are part of that value, so that whatever compares, keeps or removes a login covers them.
	AccessListMarker = BuiltInLogin + "/"
)

// The limits of an AccessList, which each of the service's routes repeats.
const (
	MaxUsers    = 100
	MaxNetworks = 500
)

// AccessList is a login that Envoy checks by itself. It lets in the callers from one of the networks, and those with a
// user's password. An empty one lets nobody in.
type AccessList struct {
	Networks []netip.Prefix
	Users    map[string]PasswordHash // By name.
}

// PasswordHash is the SHA-1 hash of a password from [NewPassword].
type PasswordHash [sha1.Size]byte

var hashEncoding = base64.RawURLEncoding.Strict()

// NewPassword returns a password and its hash. Envoy supports only unsalted SHA-1, and viewers can read the hash. Both are
// safe only because the password has at least 128 random bits, so users cannot choose their own.
func NewPassword() (password string, hash PasswordHash) {
	password = rand.Text()
	return password, sha1.Sum([]byte(password)) // #nosec G401
}

const (
	maxUserName   = 64
	alphanumerics = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
)

// CheckUser returns an error if name cannot be a user's name. The error leaves out anything that may be a password.
func CheckUser(name string) error {
	if i := strings.IndexAny(name, ":="); i >= 0 {
		return fmt.Errorf("user %.64q: rollcall generates the passwords, so give only the name, or NAME:new for a new password", name[:i])
	}
	isWellFormed := strings.IndexAny(name, alphanumerics) == 0 && strings.Trim(name, alphanumerics+"._@+-") == ""
	if !isWellFormed || len(name) > maxUserName || name == "auto" || name == settingOff {
		return fmt.Errorf("user %.64q: want a name of up to %d letters, digits and ._@+-, other than auto and off", name, maxUserName)
	}
	return nil
}

// ErrEveryone is wrapped by the error for a network that has every address.
var ErrEveryone = errors.New("would let everyone in")

// HostBitsError is the error for a network such as 10.1.2.3/8, which may mean one address or 16 million.
type HostBitsError struct{ Network netip.Prefix }

func (e HostBitsError) Error() string {
	return fmt.Sprintf("%s could mean the address %s or the network %s", e.Network, e.Network.Addr(), e.Network.Masked())
}

// ParseNetwork parses a network or a single address.
func ParseNetwork(text string) (netip.Prefix, error) {
	network, err := netip.ParsePrefix(text)
	if addr, addrErr := netip.ParseAddr(text); addrErr == nil && addr.Zone() == "" {
		network, err = netip.PrefixFrom(addr, addr.BitLen()), nil
	}
	switch {
	case err != nil || network.Addr().Is4In6():
		return network, fmt.Errorf("%.60q is not an address or a network, such as 203.0.113.7 or 198.51.100.0/24", text)
	case network.Bits() == 0:
		return network, fmt.Errorf("%s %w", text, ErrEveryone)
	case network != network.Masked():
		return network, HostBitsError{network}
	}
	return network, nil
}

// AccessList returns the login of s if that is an access list. An invalid list is returned as an empty one.
func (s HTTPSettings) AccessList() (list AccessList, ok bool) {
	entries, ok := strings.CutPrefix(s.ForwardAuth, AccessListMarker)
	if ok {
		list, _ = parseAccessList(entries)
	}
	return list, ok
}

// parseAccessList parses what follows AccessListMarker.
func parseAccessList(entries string) (list AccessList, err error) {
	if entries == "" {
		return list, nil
	}
	for entry := range strings.SplitSeq(entries, ",") {
		add := list.AddNetwork
		if strings.Contains(entry, "=") {
			add = list.AddUser
		}
		if err := add(entry); err != nil {
			return AccessList{}, err
		}
	}
	return list, nil
}

// AddNetwork adds a network or a single address, unless l has it already.
func (l *AccessList) AddNetwork(text string) error {
	network, err := ParseNetwork(text)
	if err != nil {
		return err
	}
	i, isListed := slices.BinarySearchFunc(l.Networks, network, netip.Prefix.Compare)
	switch {
	case isListed:
	case len(l.Networks) == MaxNetworks:
		return fmt.Errorf("a service can have at most %d networks: use a login service for more", MaxNetworks)
	default:
		l.Networks = slices.Insert(l.Networks, i, network)
	}
	return nil
}

// AddUser adds one of the entries that [AccessList.UserEntries] returns.
func (l *AccessList) AddUser(entry string) error {
	name, encoded, _ := strings.Cut(entry, "=")
	if err := CheckUser(name); err != nil {
		return err
	}
	hash, err := hashEncoding.DecodeString(encoded)
	if err != nil || len(hash) != sha1.Size {
		return fmt.Errorf("user %q: want NAME=HASH from rollcall export, after rollcall set --users has generated the password", name)
	}
	return l.SetUser(name, PasswordHash(hash))
}

// SetUser adds a user whose name has passed [CheckUser].
func (l *AccessList) SetUser(name string, hash PasswordHash) error {
	if _, isListed := l.Users[name]; isListed {
		return fmt.Errorf("user %q is listed twice", name)
	}
	if len(l.Users) == MaxUsers {
		return fmt.Errorf("a service can have at most %d users: use a login service for more", MaxUsers)
	}
	if l.Users == nil {
		l.Users = make(map[string]PasswordHash)
	}
	l.Users[name] = hash
	return nil
}

// IsEmpty reports whether l lets nobody in.
func (l AccessList) IsEmpty() bool { return len(l.Networks)+len(l.Users) == 0 }

// UserNames returns the sorted names of the users.
func (l AccessList) UserNames() []string { return slices.Sorted(maps.Keys(l.Users)) }

// UserEntries returns each user as NAME=HASH, sorted by name.
func (l AccessList) UserEntries() (entries []string) {
	for _, name := range l.UserNames() {
		hash := l.Users[name]
		entries = append(entries, name+"="+hashEncoding.EncodeToString(hash[:]))
	}
	return entries
}

// NetworkEntries returns the networks as text. A single address has no prefix length.
func (l AccessList) NetworkEntries() (entries []string) {
	for _, network := range l.Networks {
		if network.IsSingleIP() {
			entries = append(entries, network.Addr().String())
		} else {
			entries = append(entries, network.String())
		}
	}
	return entries
}

// ForwardAuth returns l as a value of that setting.
func (l AccessList) ForwardAuth() string {
	return AccessListMarker + strings.Join(append(l.NetworkEntries(), l.UserEntries()...), ",")
}

// Describe returns a phrase such as "users (ann, bob) or allow (198.51.100.0/24)". It shortens a long list.
func (l AccessList) Describe() string {
	const maxShown = 10
	var parts []string
	add := func(flag string, items []string) {
		if more := len(items) - maxShown; more > 0 {
			items = append(items[:maxShown], fmt.Sprintf("and %d more", more))
		}
		if len(items) > 0 {
			parts = append(parts, flag+" ("+strings.Join(items, ", ")+")")
		}
	}
	add("users", l.UserNames())
	add("allow", l.NetworkEntries())
	if len(parts) == 0 {
		return "no users or networks"
	}
	return strings.Join(parts, " or ")
}

// DescribeLogin returns a value of ForwardAuth for display, which for an access list is [AccessList.Describe].
func DescribeLogin(value string) string {
	if list, ok := (HTTPSettings{ForwardAuth: value}).AccessList(); ok {
		return list.Describe()
	}
	return value
}

// DescribeChanges returns a phrase for each kind of difference between l and next, such as "revokes bob".
func (l AccessList) DescribeChanges(next AccessList) (phrases []string) {
	add := func(verb string, items []string) {
		if len(items) > 0 {
			phrases = append(phrases, verb+" "+strings.Join(items, ", "))
		}
	}
	without := func(items, others []string) []string {
		return slices.DeleteFunc(items, func(item string) bool { return slices.Contains(others, item) })
	}
	keepsPassword := func(name string) bool {
		hash, existed := l.Users[name]
		return !existed || hash == next.Users[name]
	}
	add("revokes", append(without(l.UserNames(), next.UserNames()), without(l.NetworkEntries(), next.NetworkEntries())...))
	add("lets in", append(without(next.UserNames(), l.UserNames()), without(next.NetworkEntries(), l.NetworkEntries())...))
	add("replaces the password of", slices.DeleteFunc(next.UserNames(), keepsPassword))
	return phrases
}
