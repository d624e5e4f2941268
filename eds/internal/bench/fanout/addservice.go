package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"github.com/envoyproxy/go-control-plane/pkg/cache/types"
	cachev3 "github.com/envoyproxy/go-control-plane/pkg/cache/v3"
	"github.com/envoyproxy/go-control-plane/pkg/resource/v3"
	"google.golang.org/protobuf/proto"

	"github.com/rollcall-fleet/rollcall/eds/internal/override/route"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/routing"
)

// addService adds a service and its route to the snapshot, as the registry does. It returns the time just before it
// published the change.
//
// This file is the server side of the scenario that measures how long a new service takes to reach all xDS clients. It
// implements serviceAdder for the two servers that are compared: rollcall's, and go-control-plane's (muxServer). A mark
// is a number that identifies one change. The new service is named after it, so that the clients can tell when the
// change has arrived.
func (r *rollcallServer) addService(mark int) (time.Time, error) {
	added := registry.Service{Name: markText(mark), Endpoints: r.snapshot.Services[0].Endpoints}
	return r.publish(append(slices.Clone(r.snapshot.Services), added)), nil
}

func (r *rollcallServer) removeService(mark int) error {
	r.publish(slices.DeleteFunc(slices.Clone(r.snapshot.Services), func(s registry.Service) bool {
		return s.Name == markText(mark)
	}))
	return nil
}

// publish makes the server serve the given services. It returns the time just before it did, so that building the
// snapshot is not measured.
func (r *rollcallServer) publish(services []registry.Service) time.Time {
	r.snapshot = snapshotWithRoutes(services, r.snapshot.Routes)
	r.pushSeq++
	at := time.Now()
	r.Update(r.snapshot)
	return at
}

// snapshotWithRoutes returns a snapshot of services in which each service has a route for its own name.
func snapshotWithRoutes(services []registry.Service, previousRoutes *route.Table) *registry.Snapshot {
	slices.SortFunc(services, func(a, b registry.Service) int { return strings.Compare(a.Name, b.Name) })
	routeInputs := make([]route.Service, len(services))
	for i := range services {
		routeInputs[i] = route.Service{Name: services[i].Name, Alive: true}
	}
	return &registry.Snapshot{
		Knowledge: registry.Conditions{Settled: true}.Knowledge(),
		Services:  services,
		Routes:    route.Resolve(route.Input{Now: time.Now(), Services: routeInputs, Previous: previousRoutes}),
	}
}

// muxServer runs go-control-plane's server with a MuxCache that combines one LinearCache for clusters and one for
// endpoints. The embedded libraryServer manages the endpoints.
type muxServer struct {
	*libraryServer
	clusters *cachev3.LinearCache
}

func newMux() *muxServer {
	endpointServer := newLinear()
	m := &muxServer{endpointServer, cachev3.NewLinearCache(resource.ClusterType)}
	m.cache = &cachev3.MuxCache{
		Classify:      (*discoveryv3.DiscoveryRequest).GetTypeUrl,
		ClassifyDelta: (*discoveryv3.DeltaDiscoveryRequest).GetTypeUrl,
		Caches: map[string]cachev3.Cache{
			resource.ClusterType:  m.clusters,
			resource.EndpointType: endpointServer.cache,
		},
	}
	return m
}

// load fills both caches with the initial services.
func (m *muxServer) load(size dataSize) error {
	all := make(map[string]types.Resource)
	for i := range size.Services {
		c, err := rollcallCluster(serviceName(i))
		if err != nil {
			return err
		}
		all[serviceName(i)] = c
	}
	return errors.Join(m.clusters.UpdateResources(all, nil), m.libraryServer.load(size))
}

// addService adds a cluster and its endpoints, both named after the mark. It returns the time just before it published
// them.
func (m *muxServer) addService(mark int) (time.Time, error) {
	name := markText(mark)
	c, err := rollcallCluster(name)
	if err != nil {
		return time.Time{}, err
	}
	// Build the endpoints of the first service (index 0, initial mark 0), and give them the new name.
	endpoints := newAssignment(0, m.endpointCount, 0)
	endpoints.ClusterName = name
	at := time.Now()
	// The last argument of setAssignments is a version, which a LinearCache does not need.
	return at, errors.Join(m.clusters.UpdateResource(name, c),
		m.setAssignments(map[string]types.Resource{name: endpoints}, 0))
}

func (m *muxServer) removeService(mark int) error { return m.clusters.DeleteResource(markText(mark)) }

// rollcallCluster returns the cluster that rollcall would send for a service, so that both servers send the same data.
// rollcall keeps its resources already encoded as parts of a response, so the cluster has to be decoded from one.
func rollcallCluster(service string) (*clusterv3.Cluster, error) {
	encoded := routing.New(routing.Options{}).NamedClusters([]string{service}, nil, routing.Set{}).Resources
	var response discoveryv3.DeltaDiscoveryResponse
	if err := proto.Unmarshal(encoded[0].Delta().ReadOnlyData(), &response); err != nil {
		return nil, fmt.Errorf("read the cluster of %s: %w", service, err)
	}
	c := new(clusterv3.Cluster)
	return c, response.GetResources()[0].GetResource().UnmarshalTo(c)
}
