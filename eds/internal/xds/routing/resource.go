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

// The xDS type URLs of the resources that this package builds.
const (
	ClusterURL  = "type.googleapis.com/envoy.config.cluster.v3.Cluster"
	RoutesURL   = "type.googleapis.com/envoy.config.route.v3.RouteConfiguration"
	ListenerURL = "type.googleapis.com/envoy.config.listener.v3.Listener"
)

// Wildcard is the resource name that subscribes to all resources.
const Wildcard = "*"

// Numbers of the protobuf fields that this package writes by hand, taken from the .proto files.
const (
	fieldAnyType         protowire.Number = 1 // In Any.
	fieldAnyValue        protowire.Number = 2
	fieldResourceVersion protowire.Number = 1 // In Resource.
	fieldName            protowire.Number = 3
	fieldResources       protowire.Number = 2 // In both response types. Resource.resource has the same number.
)

// Resource is an encoded xDS resource. It is immutable, and all clients share its bytes.
type Resource struct {
	Name     string
	Version  string
	Clusters []string // Clusters lists the clusters that a virtual host routes to, sorted by name.

	delta mem.Buffer
	sotw  mem.Buffer
	host  []byte // The encoded message of a virtual host, for which delta and sotw are nil.

	moreDraws *Resource // The same cluster for an Envoy with Abilities.MoreDraws. Nil unless its policy is adaptive.
}

// Delta returns the resource encoded as a "resources" field of a DeltaDiscoveryResponse.
func (r *Resource) Delta() mem.Buffer { return r.delta }

// Sotw returns the resource encoded as a "resources" field of a state-of-the-world DiscoveryResponse.
func (r *Resource) Sotw() mem.Buffer { return r.sotw }

// newResource wraps an encoded message in a Resource.
func newResource(typeURL, name, version string, message []byte) *Resource {
	packed := appendBytes(appendBytes(nil, fieldAnyType, typeURL), fieldAnyValue, message)
	r := &Resource{Name: name, Version: version}
	sotw, tail := appendBytes(nil, fieldResources, packed), appendBytes(nil, fieldName, name)
	delta := appendBytes(nil, fieldResources,
		slices.Concat(appendBytes(nil, fieldResourceVersion, r.Version), sotw, tail))
	// The delta encoding contains the state-of-the-world encoding just before the name, so the two share their bytes.
	end := len(delta) - len(tail)
	r.delta, r.sotw = mem.SliceBuffer(delta), mem.SliceBuffer(delta[end-len(sotw):end:end])
	return r
}

func appendBytes[T string | []byte](b []byte, num protowire.Number, content T) []byte {
	return append(protowire.AppendVarint(protowire.AppendTag(b, num, protowire.BytesType), uint64(len(content))),
		content...)
}

// A version has the form "REVISION-SERVICES-DIGEST", like the version of an assignment. When a client connects to
// another server, its version tells that server how many services the client knows.
//
// The version of routes that an operator has set or restricted also has a Mark, after the revision.
const encodingRevision = "1"

// versionOf returns the version of content that stands for the given number of services: 1 for a cluster, the number of
// rules for a virtual host, 0 for a listener, and the sum for a Set.
func versionOf(services int, content []byte) string {
	sum := sha256.Sum256(content)
	return fmt.Sprintf("%s-%d-%s", encodingRevision, services, hex.EncodeToString(sum[:8]))
}

// ServiceCount returns the number of services recorded in a version, or 0 if the version has no count.
func ServiceCount(version string) int {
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

// Set is an immutable list of resources of one type, sorted by name.
type Set struct {
	Resources []*Resource
	// Version is derived from the resources' versions. It is empty only in the zero Set, which means "no response"
	// rather than "no resources".
	Version string
}

// SetOf returns a Set of the given resources. It sorts and retains the slice.
func SetOf(resources []*Resource) Set {
	slices.SortFunc(resources, func(a, b *Resource) int { return strings.Compare(a.Name, b.Name) })
	if len(resources) == 1 {
		return Set{resources, resources[0].Version}
	}
	var all []byte
	var mark Mark
	services := 0
	for _, r := range resources {
		all = append(append(all, r.Version...), r.Name...)
		services += ServiceCount(r.Version)
		mark = mark.join(MarkOf(r.Version))
	}
	return Set{resources, mark.addTo(versionOf(services, all))}
}

// SetOfVersions returns a Set for the versions that a client reports, keyed by name. The resources have no content.
func SetOfVersions(versions map[string]string) Set {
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
	return slices.BinarySearchFunc(s.Resources, name, func(r *Resource, name string) int {
		return strings.Compare(r.Name, name)
	})
}

// Only returns the resources with the given names.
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

// Invalidate returns a copy of the set in which the given names have an unknown version, so that a Diff against the
// copy includes them.
func (s Set) Invalidate(names []string) Set {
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

// Diff returns what a client that has clientSet must receive to end up with s: the new or changed resources, and the
// names of the removed resources.
func (s Set) Diff(clientSet Set) (changed []*Resource, removed []string) {
	slicediff.SortedPointers(clientSet.Resources, s.Resources,
		func(a, b *Resource) int { return strings.Compare(a.Name, b.Name) }, func(a, b *Resource) {
			switch {
			case b == nil:
				removed = append(removed, a.Name)
			case a == nil || a.Version != b.Version:
				changed = append(changed, b)
			}
		})
	return changed, removed
}
