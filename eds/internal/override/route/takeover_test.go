package route

import (
	"slices"
	"testing"
)

func TestConflictPredictsWhetherTheClaimIsGrantedWhenTheHolderStops(t *testing.T) {
	toShop := []Rule{{Route: at("h"), To: []Target{{Service: "shop", Weight: 1}}, Source: Operator}}
	const allowAll = `"*": ["*"]`
	for _, tt := range []struct {
		name        string
		holder      string
		claimant    string
		permissions *Permissions
		operator    []Rule
		want        bool
	}{
		{"the same route", "shop h", "staging h", nil, nil, true},
		{"a path below the holder's name", "shop", "staging shop/pay", nil, nil, true},
		{"both have keys", "shop h", "staging h", permissions(t, allowAll, "shop", "staging"), nil, true},
		{"only the holder has a key", "shop h", "staging h", permissions(t, allowAll, "shop"), nil, false},
		{"the policy forbids the claim", "shop h", "staging h", permissions(t, "shop: [h]"), nil, false},
		{"below an operator's route", "shop h h/api", "staging h/api", nil, toShop, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			in := Input{Services: services(tt.holder, tt.claimant), Permissions: tt.permissions, Operator: tt.operator}
			in.Previous = Resolve(in)
			if len(in.Previous.Conflicts) != 1 {
				t.Fatalf("the conflicts are %q, want one", conflicts(in.Previous))
			}
			conflict := in.Previous.Conflicts[0]

			in.Services[0].Alive = false
			isGranted := slices.ContainsFunc(Resolve(in).Rules, func(r Rule) bool {
				return r.Route == conflict.Route && r.LeadsTo("staging")
			})
			if conflict.IsNextInLine != tt.want || isGranted != tt.want {
				t.Errorf("IsNextInLine is %t and granted is %t, want %t", conflict.IsNextInLine, isGranted, tt.want)
			}
		})
	}
}
