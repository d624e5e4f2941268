package routing

import (
	"errors"
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/rollcall-fleet/rollcall/internal/envoyconfig"
)

// builder builds and encodes resources, and accumulates any errors.
type builder struct {
	envoyconfig.Builder
	options      Options
	fetchTimeout time.Duration // How long Envoy waits for the endpoints of a cluster.
}

func (bld *builder) err() error {
	if bld.Err == nil {
		return nil
	}
	return fmt.Errorf("make clusters and routes: %w", bld.Err)
}

// encode returns the encoded message, or nil after recording an error.
func (bld *builder) encode(message proto.Message) []byte {
	b, err := proto.MarshalOptions{Deterministic: true}.Marshal(message)
	bld.Err = errors.Join(bld.Err, err)
	return b
}

// fillResourceSets derives the exported resource sets of a table from its services and hosts.
func fillResourceSets(t *Table) *Table {
	var clusters, moreDraws, hosts []*Resource
	for _, s := range t.services {
		if s.cluster != nil {
			clusters = append(clusters, s.cluster)
			moreDraws = append(moreDraws, s.cluster.withDraws(true))
		}
	}
	for _, h := range t.hosts {
		switch {
		case h.resource == nil:
		case t.isPublic:
			hosts = append(hosts, h.publicResource())
		default:
			hosts = append(hosts, h.resource)
		}
	}
	t.Clusters, t.moreDraws = SetOf(clusters), SetOf(moreDraws)
	t.Hosts = markedSetOf(hosts, t.services, t.isPublic)
	t.Routes = RoutesOf(t.Hosts)
	return t
}
