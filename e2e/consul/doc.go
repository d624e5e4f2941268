// Package consul tests the Consul API with Consul's own clients, and compares it with a real Consul.
package consul
