package consul

import (
	"bytes"
	"encoding/json"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// These types contain the fields of Consul's objects that Consul clients use, in Consul's order. rollcall has no nodes,
// so each IP address is presented as a node.
type (
	indexes struct {
		CreateIndex uint64 `json:"CreateIndex"`
		ModifyIndex uint64 `json:"ModifyIndex"`
	}

	// healthEntry is an element of /v1/health/service: an endpoint with its node and its checks.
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
		ID              string                   `json:"ID"`
		Service         string                   `json:"Service"`
		Tags            []string                 `json:"Tags"`
		Meta            map[string]string        `json:"Meta"`
		Address         string                   `json:"Address"`
		TaggedAddresses map[string]TaggedAddress `json:"TaggedAddresses,omitempty"`
		Port            uint16                   `json:"Port"`
		Ports           []NamedPort              `json:"Ports,omitempty"`
		Weights         weights                  `json:"Weights"`
		Locality        *locality                `json:"Locality,omitempty"`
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
		ID                     string                   `json:"ID"`
		Node                   string                   `json:"Node"`
		Address                string                   `json:"Address"`
		Datacenter             string                   `json:"Datacenter"`
		NodeMeta               map[string]string        `json:"NodeMeta"`
		ServiceID              string                   `json:"ServiceID"`
		ServiceName            string                   `json:"ServiceName"`
		ServiceTags            []string                 `json:"ServiceTags"`
		ServiceMeta            map[string]string        `json:"ServiceMeta"`
		ServiceAddress         string                   `json:"ServiceAddress"`
		ServiceTaggedAddresses map[string]TaggedAddress `json:"ServiceTaggedAddresses,omitempty"`
		ServicePort            uint16                   `json:"ServicePort"`
		ServicePorts           []NamedPort              `json:"ServicePorts,omitempty"`
		ServiceWeights         weights                  `json:"ServiceWeights"`
		ServiceLocality        *locality                `json:"ServiceLocality,omitempty"`
		indexes
	}

	weights struct {
		Passing int `json:"Passing"`
		Warning int `json:"Warning"`
	}
	locality struct {
		Region string `json:"Region"`
		Zone   string `json:"Zone"`
	}
)

// converter converts instances to Consul's objects.
type converter struct {
	datacenter string
	indexes    indexes
}

func (conv converter) toNode(name string) node {
	return node{
		ID:         nodeID(name),
		Node:       name,
		Address:    name,
		Datacenter: conv.datacenter,
		Meta:       emptyObject,
		indexes:    conv.indexes,
	}
}

// nodeID returns the UUID of a node. Readers such as Traefik identify an instance by the IDs of its node and its service.
// The UUID depends only on the node's name, so all EDS servers agree on it, also after a restart or an upgrade.
func nodeID(name string) string {
	return uuid.NewSHA1(uuid.NameSpaceURL, []byte("rollcall:node:"+name)).String()
}

func (conv converter) toHealthEntry(svc string, in instance) healthEntry {
	// Each of these values allocates, so they are computed once for the node, the service and the checks.
	nodeName, id, tags := in.nodeName(), in.serviceID(svc), in.tags()
	return healthEntry{
		Node: conv.toNode(nodeName),
		Service: service{
			ID:              id,
			Service:         svc,
			Tags:            tags,
			Meta:            in.meta(),
			Address:         nodeName,
			TaggedAddresses: in.taggedAddresses(),
			Port:            in.Addr.Port(),
			Ports:           in.ports(),
			Weights:         in.weights(),
			Locality:        localityOf(in.Locality),
			indexes:         conv.indexes,
		},
		Checks: conv.toChecksWith(svc, in, nodeName, id, tags),
	}
}

func (conv converter) toChecks(svc string, in instance) []check {
	return conv.toChecksWith(svc, in, in.nodeName(), in.serviceID(svc), in.tags())
}

// toChecksWith is toChecks for a caller that already has the instance's node name, service ID and tags.
func (conv converter) toChecksWith(svc string, in instance, nodeName, id string, tags []string) (list []check) {
	for _, c := range in.checks(id) {
		list = append(list, check{
			Node:        nodeName,
			CheckID:     c.ID,
			Name:        c.Name,
			Status:      c.Status,
			Notes:       c.Notes,
			Output:      c.Output,
			ServiceID:   id,
			ServiceName: svc,
			ServiceTags: tags,
			Type:        c.Type,
			indexes:     conv.indexes,
		})
	}
	return list
}

func (conv converter) toCatalogEntry(svc string, in instance) catalogEntry {
	nodeName := in.nodeName()
	return catalogEntry{
		ID:                     nodeID(nodeName),
		Node:                   nodeName,
		Address:                nodeName,
		Datacenter:             conv.datacenter,
		NodeMeta:               emptyObject,
		ServiceID:              in.serviceID(svc),
		ServiceName:            svc,
		ServiceTags:            in.tags(),
		ServiceMeta:            in.meta(),
		ServiceAddress:         nodeName,
		ServiceTaggedAddresses: in.taggedAddresses(),
		ServicePort:            in.Addr.Port(),
		ServicePorts:           in.ports(),
		ServiceWeights:         in.weights(),
		ServiceLocality:        localityOf(in.Locality),
		indexes:                conv.indexes,
	}
}

var emptyObject = map[string]string{} // Readers expect an object, not null.

// convertAll applies a conversion to each instance.
func convertAll[T any](svc string, instances []instance, convert func(string, instance) T) []T {
	list := make([]T, len(instances))
	for i, in := range instances {
		list[i] = convert(svc, in)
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
