package xds

import (
	"cmp"
	"net/netip"
	"sync"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// A report of 1,000 Envoys with 100 endpoints each, every second, would keep a core busy with
// messages that are read once. So the few fields that count are read from the wire.

// The numbers of these fields, and of what is between them.
const (
	reportNode    protowire.Number = 1 // of LoadStatsRequest
	reportCluster protowire.Number = 2

	inClusterName    protowire.Number = 1 // of ClusterStats
	inClusterPlaces  protowire.Number = 2
	inClusterService protowire.Number = 6 // the name of its EDS service, if it is another

	inLocalityPlace    protowire.Number = 1 // of UpstreamLocalityStats
	inLocalityEndpoint protowire.Number = 7

	inEndpointAddress protowire.Number = 1 // of UpstreamEndpointStats

	countGood   protowire.Number = 2 // of both
	countActive protowire.Number = 3
	countFailed protowire.Number = 4

	addressSocket protowire.Number = 1 // of Address
	socketIP      protowire.Number = 2 // of SocketAddress
	socketPort    protowire.Number = 3
)

const (
	maxCounted = 50_000  // services and places in one report; the rest is left out
	maxCount   = 1 << 32 // of one kind of request: sums of them must not overflow
)

// loadReport is what is read of a LoadStatsRequest.
type loadReport struct {
	node     *corev3.Node // in the first one, and in each of some gRPC clients
	counting loadstats.Counting
	services []loadstats.Service
	places   []loadstats.Counted // of all services, each of which has a part of them
	counted  int                 // services and places

	buffers *sync.Pool // for places; nil: none
}

// take returns a buffer for places: the reports of a second may have 100,000.
func (r *loadReport) take() []loadstats.Counted {
	if r.buffers != nil {
		if b, ok := r.buffers.Get().(*[]loadstats.Counted); ok {
			return (*b)[:0]
		}
	}
	return nil
}

// give ends the use of what was read: none of it is kept until the client's next report.
func (r *loadReport) give() {
	r.buffers.Put(new(r.places))
	*r = loadReport{buffers: r.buffers}
}

func (r *loadReport) read(b []byte) error {
	*r = loadReport{buffers: r.buffers, places: r.take()}
	return eachField(b, func(f wireField) (err error) {
		switch {
		case f.typ != protowire.BytesType:
		case f.num == reportNode:
			if r.node, err = readNode(f.bytes(), r.node); err == nil {
				r.counting, err = countingOf(r.node, f.bytes())
			}
		case f.num == reportCluster:
			err = r.cluster(f.bytes())
		}
		return err
	})
}

// The numbers of the fields that lead to the version of a node's Envoy.
const (
	nodeBuild      protowire.Number = 8 // of Node
	buildVersion   protowire.Number = 1 // of BuildVersion
	versionMajor   protowire.Number = 1 // of SemanticVersion
	versionMinor   protowire.Number = 2
	countsInFlight                  = 37 // the minor version of Envoy 1 that reports endpoints without new requests
)

// countingOf returns how a node counts requests, which is also encoded.
func countingOf(node *corev3.Node, encoded []byte) (loadstats.Counting, error) {
	if node.GetUserAgentName() != "" { // which is kept of gRPC clients alone
		return loadstats.ByLocality, nil
	}
	var major, minor uint64
	err := within(encoded, []protowire.Number{nodeBuild, buildVersion}, func(f wireField) {
		n, _ := protowire.ConsumeVarint(f.value)
		switch {
		case f.typ != protowire.VarintType:
		case f.num == versionMajor:
			major = n
		case f.num == versionMinor:
			minor = n
		}
	})
	if major == 1 && minor < countsInFlight {
		return loadstats.NewRequests, err
	}
	return loadstats.ByEndpoint, err
}

// within calls read for each field of the message to which the path of fields leads.
func within(b []byte, path []protowire.Number, read func(wireField)) error {
	return eachField(b, func(f wireField) error {
		switch {
		case len(path) == 0:
			read(f)
		case f.num == path[0] && f.typ == protowire.BytesType:
			return within(f.bytes(), path[1:], read)
		}
		return nil
	})
}

func (r *loadReport) cluster(b []byte) error {
	if r.counted >= maxCounted {
		return nil
	}
	r.counted++
	var name, service string
	from := len(r.places)
	err := eachField(b, func(f wireField) error {
		switch {
		case f.typ != protowire.BytesType:
		case f.num == inClusterName:
			name = sanitize.Clip(string(f.bytes()), maxNameLen)
		case f.num == inClusterService:
			service = sanitize.Clip(string(f.bytes()), maxNameLen)
		case f.num == inClusterPlaces:
			return r.locality(f.bytes())
		}
		return nil
	})
	r.services = append(r.services, loadstats.Service{Name: cmp.Or(service, name), Places: r.places[from:len(r.places):len(r.places)]})
	return err
}

// locality reads the endpoints of a locality, or the locality itself if it names none.
func (r *loadReport) locality(b []byte) error {
	var whole loadstats.Counted
	var place corev3.Locality
	single := false
	err := eachField(b, func(f wireField) error {
		switch {
		case f.typ == protowire.VarintType:
			count(&whole.Count, f)
		case f.typ == protowire.BytesType && f.num == inLocalityPlace && len(f.bytes()) <= maxPlace:
			return proto.Unmarshal(f.bytes(), &place)
		case f.typ == protowire.BytesType && f.num == inLocalityEndpoint:
			single = true
			e, err := readEndpointLoad(f.bytes())
			if e.Addr.IsValid() {
				r.add(e)
			}
			return err
		}
		return nil
	})
	if !single {
		whole.At = fleet.Locality{Region: place.GetRegion(), Zone: place.GetZone()}
		r.add(whole)
	}
	return err
}

// add adds a place that has requests.
func (r *loadReport) add(c loadstats.Counted) {
	if c.Count != (loadstats.Count{}) && r.counted < maxCounted {
		r.places = append(r.places, c)
		r.counted++
	}
}

func readEndpointLoad(b []byte) (e loadstats.Counted, err error) {
	err = eachField(b, func(f wireField) (err error) {
		switch {
		case f.typ == protowire.VarintType:
			count(&e.Count, f)
		case f.typ == protowire.BytesType && f.num == inEndpointAddress:
			e.Addr, err = readAddress(f.bytes())
		}
		return err
	})
	return e, err
}

// readAddress reads an Address. One that is no IP address with a port is the zero value.
func readAddress(b []byte) (addr netip.AddrPort, err error) {
	err = eachField(b, func(f wireField) error {
		if f.num != addressSocket || f.typ != protowire.BytesType {
			return nil
		}
		var ip netip.Addr
		var port uint64
		err := eachField(f.bytes(), func(f wireField) error {
			switch {
			case f.num == socketIP && f.typ == protowire.BytesType:
				ip, _ = netip.ParseAddr(string(f.bytes()))
			case f.num == socketPort && f.typ == protowire.VarintType:
				port, _ = protowire.ConsumeVarint(f.value)
			}
			return nil
		})
		if ip.IsValid() && port > 0 && port < 1<<16 {
			addr = netip.AddrPortFrom(ip.Unmap(), uint16(port))
		}
		return err
	})
	return addr, err
}

// count reads a field that counts requests. Those that found no connection are among the failed
// ones only, so what ended is the sum of both outcomes, not what was issued.
func count(c *loadstats.Count, f wireField) {
	n, _ := protowire.ConsumeVarint(f.value)
	n = min(n, maxCount)
	switch f.num {
	case countGood:
		c.Done += n
	case countFailed:
		c.Done += n
		c.Failed += n
	case countActive:
		c.Active += n
	}
}

// eachField calls read for each field of an encoded message, until it fails.
func eachField(b []byte, read func(wireField) error) error {
	for len(b) > 0 {
		f, err := nextField(b)
		if err != nil {
			return err
		}
		if err := read(f); err != nil {
			return err
		}
		b = b[f.size:]
	}
	return nil
}
