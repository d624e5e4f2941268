package xds

import (
	"slices"
	"sync"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/assignment"
)

// maxForms bounds in how many forms assignments are encoded. Further clients receive all metadata.
const maxForms = 16

// forms are what clients use of the metadata of endpoints. It is in the metadata of their own node, as
// rollcall: {endpoint_metadata: [version]}.
type forms struct {
	silent  assignment.MetadataFilter // of clients that do not say it
	subsets []string                  // by which clusters from this server choose

	mu    sync.Mutex
	known map[assignment.MetadataFilter]assignment.MetadataFilter // by themselves: clients share their keys
}

func newForms(opts Options) *forms {
	f := &forms{subsets: slices.Concat(opts.Subsets...), known: make(map[assignment.MetadataFilter]assignment.MetadataFilter)}
	if opts.Lean {
		f.silent = assignment.NewMetadataFilter(f.subsets).Imposed()
	}
	return f
}

// of returns what the clusters of a node use.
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
