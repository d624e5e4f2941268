// Package containers tests the agent with Docker, Podman and Compose, and the commands stop and replace.
package containers
