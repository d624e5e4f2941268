// Package machines tests the life of a machine in a fleet: invitations, roles, addresses, renewal, revocation, backup
// and restore.
package machines
