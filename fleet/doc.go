// Package fleet defines the types that all other rollcall packages share: the members of the gossip pool, their
// endpoints and routes, and the receipts that EDS servers send them. It also validates, encodes and signs the metadata,
// at most 512 bytes, in which a member describes itself.
//
// The package has no state and does no I/O. You will usually import it alongside another rollcall package whose API
// uses these types.
package fleet
