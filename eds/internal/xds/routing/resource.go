package routing

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/rollcall-fleet/rollcall/internal/util/slicediff"
)

// The type URLs of what this package makes.
const (
	ClusterURL  = "type.googleapis.com/envoy.config.cluster.v3.Cluster"
	RoutesURL   = "type.googleapis.com/envoy.config.route.v3.RouteConfiguration"
	ListenerURL = "type.googleapis.com/envoy.config.listener.v3.Listener"
)

// Wildcard is the name that stands for all resources.
const Wildcard = "*"

// The numbers of the fields that are written here, from their .proto files.
const (
	fieldAnyType   protowire.Number = 1 // of Any
	fieldAnyValue  protowire.Number = 2
	fieldRevision  protowire.Number = 1 // of Resource: its version
	fieldName      protowire.Number = 3
	fieldResources protowire.Number = 2 // of both kinds of response; "resource" of Resource has the same
)

// Resource is an encoded resource, and never changes. All clients share its bytes.
type Resource struct {
	Name     string
	Version  string
	Clusters []string // that a virtual host leads to, sorted

	delta mem.Buffer
	sotw  mem.Buffer
	host  []byte // the message of a virtual host, which has neither of them
}

// Delta is the field "resources" of a DeltaDiscoveryResponse.
func (r *Resource) Delta() mem.Buffer { return r.delta }

// Sotw is the field "resources" of a DiscoveryResponse.
func (r *Resource) Sotw() mem.Buffer { return r.sotw }

// newResource returns the resource with this encoded message.
func newResource(typeURL, name, version string, message []byte) *Resource {
	packed := appendBytes(appendBytes(nil, fieldAnyType, typeURL), fieldAnyValue, message)
	r := &Resource{Name: name, Version: version}
	sotw, tail := appendBytes(nil, fieldResources, packed), appendBytes(nil, fieldName, name)
	delta := appendBytes(nil, fieldResources, slices.Concat(appendBytes(nil, fieldRevision, r.Version), sotw, tail))
	end := len(delta) - len(tail)
	r.delta, r.sotw = mem.SliceBuffer(delta), mem.SliceBuffer(delta[end-len(sotw):end:end])
	return r
}

func appendBytes[T string | []byte](b []byte, num protowire.Number, content T) []byte {
	return append(protowire.AppendVarint(protowire.AppendTag(b, num, protowire.BytesType), uint64(len(content))), content...)
}

// A version is "REVISION-SERVICES-DIGEST", like that of an assignment: a client that connects
// to another server says with it how many services it knows.
const revision = "1"

func versionOf(services int, content []byte) string {
	sum := sha256.Sum256(content)
	return fmt.Sprintf("%s-%d-%s", revision, services, hex.EncodeToString(sum[:8]))
}

// Services reads from a version for how many services its content stands; 0 if it does not say.
func Services(version string) int {
	parts := strings.Split(version, "-")
	if len(parts) != 3 {
		return 0
	}
	n, err := strconv.ParseUint(parts[1], 10, 31)
	if err != nil {
		return 0
	}
	return int(n)
}

// Set is resources of one type, sorted by name, as a client has them. It never changes.
type Set struct {
	Resources []*Resource
	Version   string // derived from theirs; "" only of the zero value, which is no answer
}

// SetOf returns a set of resources, which it keeps and sorts.
func SetOf(resources []*Resource) Set {
	slices.SortFunc(resources, func(a, b *Resource) int { return strings.Compare(a.Name, b.Name) })
	if len(resources) == 1 {
		return Set{resources, resources[0].Version}
	}
	var all []byte
	services := 0
	for _, r := range resources {
		all = append(append(all, r.Version...), r.Name...)
		services += Services(r.Version)
	}
	return Set{resources, versionOf(services, all)}
}

// Held is what a client says that it has: versions by name. Their bytes are unknown.
func Held(versions map[string]string) Set {
	if len(versions) == 0 {
		return Set{}
	}
	held := make([]*Resource, 0, len(versions))
	for name, version := range versions {
		held = append(held, &Resource{Name: name, Version: version})
	}
	return SetOf(held)
}

func (s Set) search(name string) (int, bool) {
	return slices.BinarySearchFunc(s.Resources, name, func(r *Resource, name string) int { return strings.Compare(r.Name, name) })
}

// Only returns the resources with these names.
func (s Set) Only(names []string) Set {
	found := make([]*Resource, 0, len(names))
	for _, name := range names {
		if i, ok := s.search(name); ok {
			found = append(found, s.Resources[i])
		}
	}
	if len(found) == len(s.Resources) {
		return s
	}
	return SetOf(found)
}

// Stale returns a set in which these names are of an unknown version, so that Since has them.
func (s Set) Stale(names []string) Set {
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	names = slices.DeleteFunc(names, func(name string) bool { return name == Wildcard })
	if len(names) == 0 {
		return s
	}
	all := slices.Clone(s.Resources)
	for _, name := range names {
		if i, ok := s.search(name); ok {
			all[i] = &Resource{Name: name}
		} else {
			all = append(all, &Resource{Name: name})
		}
	}
	return SetOf(all)
}

// Since returns what a client that has before must receive to have s: resources that are new
// or changed, and the names of those that it must remove.
func (s Set) Since(before Set) (changed []*Resource, removed []string) {
	slicediff.Shared(before.Resources, s.Resources, func(a, b *Resource) int { return strings.Compare(a.Name, b.Name) }, func(a, b *Resource) {
		switch {
		case b == nil:
			removed = append(removed, a.Name)
		case a == nil || a.Version != b.Version:
			changed = append(changed, b)
		}
	})
	return changed, removed
}
