package consul

import (
	"bytes"
	"cmp"
	"encoding/json"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// These types contain the fields of Consul's objects that Consul clients use, in Consul's order. rollcall has no nodes,
// so each IP address is presented as a node.
type (
	indexes struct {
		CreateIndex uint64 `json:"CreateIndex"`
		ModifyIndex uint64 `json:"ModifyIndex"`
	}

	// healthEntry is an element of /v1/health/service: an endpoint with its node and its check.
	healthEntry struct {
		Node    node    `json:"Node"`
		Service service `json:"Service"`
		Checks  []check `json:"Checks"`
	}

	node struct {
		ID         string            `json:"ID"`
		Node       string            `json:"Node"`
		Address    string            `json:"Address"`
		Datacenter string            `json:"Datacenter"`
		Meta       map[string]string `json:"Meta"`
		indexes
	}

	service struct {
		ID       string            `json:"ID"`
		Service  string            `json:"Service"`
		Tags     []string          `json:"Tags"`
		Meta     map[string]string `json:"Meta"`
		Address  string            `json:"Address"`
		Port     uint16            `json:"Port"`
		Weights  weights           `json:"Weights"`
		Locality *locality         `json:"Locality,omitempty"`
		indexes
	}

	// check is an element of /v1/health/state.
	check struct {
		Node        string   `json:"Node"`
		CheckID     string   `json:"CheckID"`
		Name        string   `json:"Name"`
		Status      string   `json:"Status"`
		Notes       string   `json:"Notes"`
		Output      string   `json:"Output"`
		ServiceID   string   `json:"ServiceID"`
		ServiceName string   `json:"ServiceName"`
		ServiceTags []string `json:"ServiceTags"`
		Type        string   `json:"Type"`
		indexes
	}

	// catalogEntry is an element of /v1/catalog/service.
	catalogEntry struct {
		ID              string            `json:"ID"`
		Node            string            `json:"Node"`
		Address         string            `json:"Address"`
		Datacenter      string            `json:"Datacenter"`
		NodeMeta        map[string]string `json:"NodeMeta"`
		ServiceID       string            `json:"ServiceID"`
		ServiceName     string            `json:"ServiceName"`
		ServiceTags     []string          `json:"ServiceTags"`
		ServiceMeta     map[string]string `json:"ServiceMeta"`
		ServiceAddress  string            `json:"ServiceAddress"`
		ServicePort     uint16            `json:"ServicePort"`
		ServiceWeights  weights           `json:"ServiceWeights"`
		ServiceLocality *locality         `json:"ServiceLocality,omitempty"`
		indexes
	}

	weights struct {
		Passing uint32 `json:"Passing"`
		Warning uint32 `json:"Warning"`
	}
	locality struct {
		Region string `json:"Region"`
		Zone   string `json:"Zone"`
	}
)

// converter converts endpoints to Consul's objects.
type converter struct {
	datacenter string
	indexes    indexes
	// Returns the ID that the application chose when it registered, or "".
	serviceID func(endpoint probe.Key) string
}

// id returns an endpoint's service ID, which Consul requires to be unique within a node.
func (conv converter) id(service string, ep *registry.Endpoint) string {
	if ep.ID == uuid.Nil {
		return service + "-" + ep.Addr.String()
	}
	return cmp.Or(conv.serviceID(probe.Key{ID: ep.ID, Addr: ep.Addr}), ep.ID.String())
}

func (conv converter) toHealthEntry(svc string, ep *registry.Endpoint) healthEntry {
	c := conv.toCheck(svc, ep)
	return healthEntry{
		Node: node{
			Node:       c.Node,
			Address:    c.Node,
			Datacenter: conv.datacenter,
			Meta:       emptyObject,
			indexes:    conv.indexes,
		},
		Service: service{
			ID:       c.ServiceID,
			Service:  svc,
			Tags:     c.ServiceTags,
			Meta:     metaOf(ep),
			Address:  c.Node,
			Port:     ep.Addr.Port(),
			Weights:  weights{ep.Weight, 1},
			Locality: localityOf(ep.Locality),
			indexes:  conv.indexes,
		},
		Checks: []check{c},
	}
}

func (conv converter) toCheck(svc string, ep *registry.Endpoint) check {
	id := conv.id(svc, ep)
	return check{
		Node:        ep.Addr.Addr().Unmap().String(),
		CheckID:     "service:" + id,
		Name:        "rollcall",
		Status:      statusOf(ep),
		Output:      ep.State,
		ServiceID:   id,
		ServiceName: svc,
		ServiceTags: formatTags(ep),
		Type:        "rollcall",
		indexes:     conv.indexes,
	}
}

func (conv converter) toCatalogEntry(svc string, ep *registry.Endpoint) catalogEntry {
	c := conv.toCheck(svc, ep)
	return catalogEntry{
		Node:            c.Node,
		Address:         c.Node,
		Datacenter:      conv.datacenter,
		NodeMeta:        emptyObject,
		ServiceID:       c.ServiceID,
		ServiceName:     svc,
		ServiceTags:     c.ServiceTags,
		ServiceMeta:     metaOf(ep),
		ServiceAddress:  c.Node,
		ServicePort:     ep.Addr.Port(),
		ServiceWeights:  weights{ep.Weight, 1},
		ServiceLocality: localityOf(ep.Locality),
		indexes:         conv.indexes,
	}
}

var emptyObject = map[string]string{} // Readers expect an object, not null.

func metaOf(e *registry.Endpoint) map[string]string {
	if e.Tags == nil {
		return emptyObject
	}
	return e.Tags
}

// convertAll applies a conversion to each endpoint.
func convertAll[T any](svc string, endpoints []*registry.Endpoint, convert func(string, *registry.Endpoint) T) []T {
	list := make([]T, len(endpoints))
	for i, e := range endpoints {
		list[i] = convert(svc, e)
	}
	return list
}

func localityOf(l fleet.Locality) *locality {
	if l.Region == "" && l.Zone == "" {
		return nil
	}
	return &locality{l.Region, l.Zone}
}

// typicalElementSize is the approximate size of one encoded element, in bytes.
const typicalElementSize = 1 << 10

// marshal encodes v as JSON. The number of elements is used to size the buffer.
func marshal(v any, elements int) []byte {
	var b bytes.Buffer
	b.Grow(typicalElementSize * elements)
	encode := json.NewEncoder(&b)
	encode.SetEscapeHTML(false)
	_ = encode.Encode(v) // Plain values always encode.
	return bytes.TrimSuffix(b.Bytes(), []byte("\n"))
}
