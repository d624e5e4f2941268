package balancing

import "slices"

// This file restates the rules of docs/balancing.md. It must not use the product's code, because it is what the product is
// compared with.

// place is the location of an endpoint or an Envoy. The zero value means that it has none.
type place struct{ region, zone string }

// placedEndpoint is what the rules need to know about an endpoint.
type placedEndpoint struct {
	place
	weight float64
}

// documentedShares returns each endpoint's share of the requests of a client at the given place.
func documentedShares(endpoints []placedEndpoint, near string, client place) []float64 {
	anywhere := func(place) bool { return true }
	inRegion := func(p place) bool { return p.region == client.region }
	inZone := func(p place) bool { return p == client }
	switch {
	case near == "off" || client == place{} || countIn(endpoints, inRegion) == 0:
		return spread(endpoints, anywhere, 1)
	case near == "region":
		return preferring(endpoints, inRegion, anywhere, func(p place) string { return p.region })
	default:
		return preferring(endpoints, inZone, inRegion, func(p place) string { return p.zone })
	}
}

// preferring returns the shares of a client that prefers its own part of an area, such as its zone within its region.
func preferring(endpoints []placedEndpoint, inOwnPart, inArea func(place) bool, partOf func(place) string) []float64 {
	parts := make(map[string]bool)
	for _, e := range endpoints {
		if inArea(e.place) {
			parts[partOf(e.place)] = true
		}
	}
	// Every part sends the same number of requests, and an endpoint takes up to twice the area's average load.
	byWeight := weightIn(endpoints, inOwnPart) / weightIn(endpoints, inArea)
	kept := min(1, 2*float64(len(parts))*byWeight)
	if countIn(endpoints, inOwnPart) == 1 {
		kept = max(min(kept, 0.5), byWeight)
	}
	shares := spread(endpoints, inOwnPart, kept)
	inRestOfArea := func(p place) bool { return inArea(p) && !inOwnPart(p) }
	for i, share := range spread(endpoints, inRestOfArea, 1-kept) {
		shares[i] += share
	}
	return shares
}

// spread divides a share between the selected endpoints in proportion to their weights.
func spread(endpoints []placedEndpoint, isSelected func(place) bool, share float64) []float64 {
	shares := make([]float64, len(endpoints))
	for i, e := range endpoints {
		if isSelected(e.place) {
			shares[i] = share * e.weight / weightIn(endpoints, isSelected)
		}
	}
	return shares
}

func weightIn(endpoints []placedEndpoint, isSelected func(place) bool) (sum float64) {
	for _, e := range endpoints {
		if isSelected(e.place) {
			sum += e.weight
		}
	}
	return sum
}

func countIn(endpoints []placedEndpoint, isSelected func(place) bool) int {
	return len(slices.DeleteFunc(slices.Clone(endpoints), func(e placedEndpoint) bool { return !isSelected(e.place) }))
}
