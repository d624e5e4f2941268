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

// Fully decoding a load report every second from 1,000 Envoys with 100 endpoints each would keep a CPU core busy, for
// messages that are read only once. This file therefore reads the few relevant fields directly from the wire format.

// Numbers of the relevant fields, and of the messages that contain them.
const (
	reportNode    protowire.Number = 1 // In LoadStatsRequest.
	reportCluster protowire.Number = 2

	inClusterName    protowire.Number = 1 // In ClusterStats.
	inClusterPlaces  protowire.Number = 2
	inClusterService protowire.Number = 6 // The EDS service name, if it differs from the cluster name.

	inLocalityPlace    protowire.Number = 1 // In UpstreamLocalityStats.
	inLocalityEndpoint protowire.Number = 7

	inEndpointAddress protowire.Number = 1 // In UpstreamEndpointStats.

	countGood   protowire.Number = 2 // In UpstreamLocalityStats and UpstreamEndpointStats.
	countActive protowire.Number = 3
	countFailed protowire.Number = 4

	addressSocket protowire.Number = 1 // In Address.
	socketIP      protowire.Number = 2 // In SocketAddress.
	socketPort    protowire.Number = 3
)

const (
	// Maximum number of services, localities and endpoints read from one report. The rest is ignored.
	maxCounted = 50_000
	maxCount   = 1 << 32 // Each request counter is capped at this value, so that sums cannot overflow.
)

// loadReport holds the relevant parts of a LoadStatsRequest.
type loadReport struct {
	node     *corev3.Node // Present in the first report. Some gRPC clients send it in every report.
	counting loadstats.Counting
	services []loadstats.Service
	places   []loadstats.Counted // Counts by endpoint or locality. Each service refers to a subslice.
	counted  int                 // Number of services and counts read so far.

	buffers *sync.Pool // Pool of buffers for counts. It may be nil.
}

// getBuffer returns a pooled buffer for counts, or nil. Pooling matters because reports may contain 100,000 counts per
// second.
func (r *loadReport) take() []loadstats.Counted {
	if r.buffers != nil {
		if b, ok := r.buffers.Get().(*[]loadstats.Counted); ok {
			return (*b)[:0]
		}
	}
	return nil
}

// release returns the buffer to the pool and clears the report, so that no memory is retained between reports.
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

// Numbers of the fields that lead from a node to its Envoy version.
const (
	nodeBuild      protowire.Number = 8 // In Node.
	buildVersion   protowire.Number = 1 // In BuildVersion.
	versionMajor   protowire.Number = 1 // In SemanticVersion.
	versionMinor   protowire.Number = 2
	countsInFlight                  = 37 // Envoy 1.37 is the first to report endpoints that have no new requests.
)

// countingOf determines how a client counts requests, from its decoded node and the encoded form of that node.
func countingOf(node *corev3.Node, encoded []byte) (loadstats.Counting, error) {
	if node.GetUserAgentName() != "" { // readNode keeps the user agent only for gRPC clients.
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

// eachNestedField calls read for each field of the nested message at path.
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

// readLocality reads the counts of a locality's endpoints, or of the locality as a whole if it lists no endpoints.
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

// add records the counts of an endpoint or locality, unless they are all zero.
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

// readAddress decodes an Address message. It returns the zero value for anything other than an IP address with a port.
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

// addCounter adds a request counter field to c. Requests that got no connection count as failed but not as issued, so
// the number of finished requests is the sum of successes and failures.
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

// eachField calls read for each field of an encoded message, and stops at the first error.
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
