// Package balancing tests which endpoint of a service gets a request: policies, retries, zones, tags, warm-up and
// apertures.
package balancing
