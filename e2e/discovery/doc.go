// Package discovery tests how endpoints get from the gossip pool to Envoy, over each xDS transport and with each kind
// of bootstrap.
package discovery
