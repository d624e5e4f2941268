// Package needy is tested with the race detector, because it has a mutex.
package needy

import "sync"

// Mutex is what the test scripts look for.
type Mutex = sync.Mutex
