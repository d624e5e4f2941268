package route

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// permissions returns the permissions of a fleet of several machines, in which the named services have keys.
func permissions(t *testing.T, policy string, signed ...string) *Permissions {
	t.Helper()
	hosts, err := ParseHostPolicy([]byte(policy))
	if err != nil {
		t.Fatal(err)
	}
	return &Permissions{Hosts: hosts, HasKeys: func(service string) bool { return slices.Contains(signed, service) }}
}

func singleMachine() *Permissions {
	return &Permissions{Local: true, HasKeys: func(string) bool { return false }}
}

// startInOrder returns the table after the services, each given as "name route route", have started one by one.
func startInOrder(p *Permissions, lines ...string) (table *Table) {
	for i := range lines {
		table = Resolve(Input{Services: services(lines[:i+1]...), Permissions: p, Previous: table})
	}
	return table
}

func TestServicesSharingAHostGetTheSameRoutesInAnyStartOrder(t *testing.T) {
	for name, p := range map[string]*Permissions{"policy": permissions(t, "{web: [h], api: [h]}"), "one machine": singleMachine()} {
		for _, order := range [][]string{{"web h", "api h/api"}, {"api h/api", "web h"}} {
			table := startInOrder(p, order...)
			expect(t, name+": rules", rules(table), "h/api -> api", "h -> web")
			expect(t, name+": conflicts", conflicts(table))
		}
	}
}

func TestAllowAllPolicyDoesNotLetAServiceTakeRoutesFromAnother(t *testing.T) {
	all := permissions(t, `"*": ["*"]`, "signed", "signed2")
	for want, order := range map[string][]string{
		"h/api of b: z has h/api already":                       {"web h", "z h/api", "b h/api"},
		"h/api of a: signed has h, and a key in --service-keys": {"signed h", "a h/api"},
		"h/api of signed2: signed has h already":                {"signed h", "signed2 h/api"},
		"shop/pay of a: shop has shop already":                  {"shop", "a shop/pay"},
		"shop/a/b of b: shop has shop already":                  {"a shop/a", "shop", "b shop/a/b"},
	} {
		expect(t, strings.Join(order, ", "), conflicts(startInOrder(all, order...)), want)
	}
	// A service needs no permission for its own name, but that does not let it take a path from the host's holder.
	table := startInOrder(permissions(t, "web: [h]"), "web h", "h h/api")
	expect(t, "rules without a permission", rules(table), "h -> web")
}

func publicRoutes(t *Table) (list []string) {
	if t.Public != nil {
		t = t.Public
	}
	for _, r := range t.Rules {
		list = append(list, r.String()+" -> "+r.To[0].Service)
	}
	return list
}

func TestServiceNamedLikeADomainNeedsPermissionToBeRoutedPublicly(t *testing.T) {
	names := []string{"10.0.0.1", "admin.org admin.org/x", "allowed.org", "plain", "signed.org"}
	table := startInOrder(permissions(t, "allowed.org: [allowed.org]", "signed.org"), names...)
	expect(t, "public routes", publicRoutes(table), "allowed.org -> allowed.org", "plain -> plain", "signed.org -> signed.org")
	expect(t, "conflicts", conflicts(table))
	var explained []string
	for _, r := range table.Rules {
		if r.PublicRejection != "" {
			explained = append(explained, r.String())
		}
	}
	expect(t, "routes with an explanation", explained, "10.0.0.1", "admin.org/x", "admin.org")
	if table := startInOrder(singleMachine(), names...); table.Public != nil {
		t.Errorf("on a single machine, outside callers get only %q", publicRoutes(table))
	}
}

func TestServiceNamedAfterAPublicDomainCannotTakeItFromThePermittedService(t *testing.T) {
	table := startInOrder(permissions(t, "web: [shop.org]"), "shop.org", "web shop.org")
	expect(t, "public routes", publicRoutes(table), "shop.org -> web", "web -> web")
	expect(t, "conflicts", conflicts(table), "shop.org of web: shop.org has shop.org already")
}

func TestUnchangedRouteTableIsReusedEvenIfADomainCollidesWithAServiceName(t *testing.T) {
	in := Input{Now: time.Unix(1, 0), Services: services("shop.org", "web shop.org"), Permissions: permissions(t, "web: [shop.org]")}
	in.Previous = Resolve(in)
	expect(t, "conflicts", conflicts(in.Previous), "shop.org of web: shop.org has shop.org already")
	in.Now = time.Unix(2, 0)
	if Resolve(in) != in.Previous {
		t.Error("the same claims produce a new table")
	}
}
