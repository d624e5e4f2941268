package route

import (
	"fmt"
	"testing"
)

// A restart of a service's only copy resolves all routes again, so the table must not be copied repeatedly as it grows.
func TestTableIsAllocatedAtItsFinalSize(t *testing.T) {
	const routes, fixedAllocations = 1000, 25
	claims := make([]*claim, routes)
	for i := range claims {
		name := fmt.Sprint("service-", i)
		claims[i] = &claim{Route: at(name), Service: &Service{Name: name, Alive: true}, source: ServiceName}
	}
	var table *Table
	allocations := testing.AllocsPerRun(5, func() { table = new(Input).resolve(claims) })
	if len(table.Rules) != routes || allocations > routes+fixedAllocations {
		t.Errorf("%d rules took %.0f allocations, want %d with one each and %d more", len(table.Rules), allocations, routes, fixedAllocations)
	}
}
