package xds

import (
	"slices"
	"sync"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/assignment"
)

// maxMetadataFilters limits the number of distinct metadata filters, because each needs its own encoding of the
// assignments. Clients with further filters receive all metadata.
const maxForms = 16

// metadataFilters tracks which endpoint metadata clients use. A client declares that in its node metadata, for example
// as rollcall: {endpoint_metadata: [version]}.
type forms struct {
	silent  assignment.MetadataFilter // The filter for clients that declare nothing.
	subsets []string                  // The tags on which this server's clusters select endpoints.

	mu sync.Mutex
	// Interns the filters, so that clients share them.
	known map[assignment.MetadataFilter]assignment.MetadataFilter
}

func newForms(opts Options) *forms {
	f := &forms{subsets: slices.Concat(opts.Subsets...), known: make(map[assignment.MetadataFilter]assignment.MetadataFilter)}
	if opts.Lean {
		f.silent = assignment.NewMetadataFilter(f.subsets).Imposed()
	}
	return f
}

// forNode returns the filter for a node.
func (f *forms) of(node *corev3.Node) assignment.MetadataFilter {
	list := said(node, saidUses).GetListValue()
	if list == nil {
		return f.silent
	}
	keys := slices.Clone(f.subsets)
	for _, v := range list.GetValues() {
		keys = append(keys, v.GetStringValue())
	}
	u := assignment.NewMetadataFilter(keys)
	f.mu.Lock()
	defer f.mu.Unlock()
	if _, known := f.known[u]; !known && len(f.known) < maxForms {
		f.known[u] = u
	}
	return f.known[u]
}
