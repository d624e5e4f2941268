package envoyconfig

import (
	"slices"
	"strings"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	metadatav3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/header_to_metadata/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
)

// tagHeaderPrefix, followed by the name of a tag, forms the header with which a request selects endpoints.
const tagHeaderPrefix = "x-rollcall-tag-"

// HeaderKey returns the endpoint metadata key that a tag's header is compared with. The canary tag needs a separate
// key, because a header is a string, whereas the "canary" key holds a boolean for users' own routes.
func HeaderKey(tag string) string {
	if tag == "canary" {
		return tagHeaderPrefix + tag
	}
	return tag
}

// EnableSubsets turns on subset load balancing, so that requests can select endpoints on the given sets of tags. A
// request that matches no endpoint may go to any endpoint. EnableSubsets does nothing if sets is empty. Call it after
// EnableLocalityWeights, because it depends on that setting.
func EnableSubsets(c *clusterv3.Cluster, sets [][]string) {
	if len(sets) == 0 {
		return
	}
	c.LbSubsetConfig = &clusterv3.Cluster_LbSubsetConfig{FallbackPolicy: clusterv3.Cluster_LbSubsetConfig_ANY_ENDPOINT}
	for _, keys := range selectors(sets) {
		c.LbSubsetConfig.SubsetSelectors = append(c.LbSubsetConfig.SubsetSelectors,
			&clusterv3.Cluster_LbSubsetConfig_LbSubsetSelector{Keys: keys})
	}
	// Envoy rejects these settings without locality weighting.
	if c.GetCommonLbConfig().GetLocalityWeightedLbConfig() != nil {
		c.LbSubsetConfig.LocalityWeightAware = true
		// Scales each locality's weight by its share of endpoints in the subset.
		c.LbSubsetConfig.ScaleLocalityWeight = true
	}
}

// Limits on combining sets of tags. Envoy 1.40.0 partitions the endpoints by every combination, and uses about 40 KB
// for each resulting subset. A tag that is unique to each of 1,000 endpoints creates 1,000 subsets for every
// combination that includes it.
const (
	maxSetsFullyCombined = 3 // Up to this many sets can be combined in any way, which gives at most 7 combinations.
	maxSetsPaired        = 5 // Up to this many sets can be combined in pairs, which gives at most 15 combinations.
)

// selectors returns the keys of each subset selector. Envoy uses a selector only if a request has exactly its keys, so
// every combination of headers needs its own selector. For example, the sets [version] and [az] give the selectors
// [az], [az version] and [version]. The original sets are included for users' own routes.
func selectors(sets [][]string) [][]string {
	headers := make([][]string, len(sets))
	for i, set := range sets {
		for _, tag := range set {
			headers[i] = append(headers[i], HeaderKey(tag))
		}
	}
	maxCombined := 1
	switch n := len(sets); {
	case n <= maxSetsFullyCombined:
		maxCombined = n
	case n <= maxSetsPaired:
		maxCombined = 2
	}
	all := append(unions(headers, maxCombined), sets...)
	for i, keys := range all {
		all[i] = slices.Compact(slices.Sorted(slices.Values(keys)))
	}
	slices.SortFunc(all, slices.Compare)
	return slices.CompactFunc(all, slices.Equal)
}

// unions returns every union of at most maxSets of the sets.
func unions(sets [][]string, maxSets int) (all [][]string) {
	if maxSets == 0 {
		return nil
	}
	for i, set := range sets {
		all = append(all, set)
		for _, others := range unions(sets[i+1:], maxSets-1) {
			all = append(all, slices.Concat(set, others))
		}
	}
	return all
}

// selectByHeader adds a filter that lets requests select endpoints with the headers that start with tagHeaderPrefix.
// Tags that are not valid in a header name are skipped.
func (b *Builder) selectByHeader(m *hcmv3.HttpConnectionManager, sets [][]string) {
	config := &metadatav3.Config{}
	tags := slices.Sorted(slices.Values(slices.Concat(sets...)))
	for _, tag := range slices.Compact(tags) {
		if strings.ContainsFunc(tag, isInvalidInHeaderName) {
			continue
		}
		config.RequestRules = append(config.RequestRules, &metadatav3.Config_Rule{
			Header:          tagHeaderPrefix + strings.ToLower(tag),
			OnHeaderPresent: &metadatav3.Config_KeyValuePair{MetadataNamespace: "envoy.lb", Key: HeaderKey(tag)},
		})
	}
	if len(config.GetRequestRules()) == 0 {
		return
	}
	b.prependFilter(m, "envoy.filters.http.header_to_metadata", config)
}

// isInvalidInHeaderName reports whether r is not allowed in a header name (RFC 9110, section 5.6.2).
func isInvalidInHeaderName(r rune) bool {
	isLetter := (r >= 'a' && r <= 'z') || (r >= 'A' && r <= 'Z')
	isDigit := r >= '0' && r <= '9'
	return !isLetter && !isDigit && !strings.ContainsRune("!#$%&'*+-.^_`|~", r)
}
