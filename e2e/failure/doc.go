// Package failure tests how a fleet copes with dead endpoints, broken networks, and EDS servers that crash, pause or
// lose data.
package failure
