package override

import (
	"maps"
	"slices"
	"strings"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// In memory, an access list is one value of forward_auth. On the wire and on disk, forward_auth has only
// fleet.AccessListMarker, and the lists are two further entries of Extra. A 0.10.0 server limits the length of forward_auth and
// keeps the entries that it does not know. It takes the marker for a missing login service, so its Envoys respond with 503.
//
// Such a server can separate the parts. A marker without valid lists lets nobody in. Lists without the marker have no effect,
// and stay in Extra until the next edit.
const (
	storedLogin    = "forward_auth"
	storedNetworks = "allow"
	storedUsers    = "users"
)

// splitAccessList changes a record's map of extra settings to the stored form.
func splitAccessList(extra map[string]string) {
	list, _ := fleet.HTTPSettings{ForwardAuth: extra[storedLogin]}.AccessList()
	if list.IsEmpty() {
		return
	}
	extra[storedLogin] = fleet.AccessListMarker
	extra[storedNetworks] = strings.Join(list.NetworkEntries(), ",")
	extra[storedUsers] = strings.Join(list.UserEntries(), ",")
}

// joinAccessList is the inverse of splitAccessList. It never leaves an invalid value, because a server that rejected the
// record would keep an earlier one, with users who have been revoked since.
func joinAccessList(extra map[string]string) {
	if !strings.HasPrefix(extra[storedLogin], fleet.AccessListMarker) {
		return
	}
	entries := slices.DeleteFunc([]string{extra[storedNetworks], extra[storedUsers]}, func(s string) bool { return s == "" })
	list, _ := fleet.HTTPSettings{ForwardAuth: extra[storedLogin] + strings.Join(entries, ",")}.AccessList()
	extra[storedLogin] = list.ForwardAuth()
	if !list.IsEmpty() {
		delete(extra, storedNetworks)
		delete(extra, storedUsers)
	}
}

// withoutSeparatedLists removes the lists that are not part of o's login, so that no later marker revives them.
func (o Override) withoutSeparatedLists() Override {
	if o.ForwardAuth != fleet.AccessListMarker {
		o.Extra = maps.Clone(o.Extra)
		delete(o.Extra, storedNetworks)
		delete(o.Extra, storedUsers)
	}
	return o
}
