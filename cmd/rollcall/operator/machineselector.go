package operator

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
)

// A machine's name has two sources. An agent puts it in a tag of the endpoints that it registers, and a machine that
// has joined the fleet has a name and an IP address in `rollcall machines`. The flag --machine accepts both, and this
// file translates it to selectors. The console's lib/machines.js applies the same rules.

// machineCondition is the selector condition for the tag that agents set.
const machineCondition = "tag." + agentproto.TagMachine

// joinedMachines returns the machines that have joined.
func joinedMachines(ctx context.Context, c *client.Client) ([]client.Machine, error) {
	resp, err := c.Machines(ctx)
	if p, ok := errors.AsType[*client.Problem](err); ok && p.Status == http.StatusNotFound {
		return nil, nil // Machines cannot join a fleet that has no CA.
	}
	if err != nil {
		return nil, fmt.Errorf("list the machines that have joined: %w", err)
	}
	return resp.Value, nil
}

// addressesByName returns the sorted IP addresses of the machines that are not revoked, by name. Addresses are reused,
// so each address belongs to the machine whose certificate was issued last.
func addressesByName(machines []client.Machine) map[string][]string {
	owners := make(map[string]client.Machine)
	for _, m := range machines {
		if owner, taken := owners[m.Address]; m.Revoked == nil && (!taken || m.Until.After(owner.Until)) {
			owners[m.Address] = m
		}
	}
	byName := make(map[string][]string)
	for _, ip := range slices.Sorted(maps.Keys(owners)) {
		byName[owners[ip].Name] = append(byName[owners[ip].Name], ip)
	}
	return byName
}

// machineNames returns the sorted names that --machine accepts. It ignores errors, because it only serves shell
// completion.
func machineNames(ctx context.Context, c *client.Client) []string {
	joined, _ := joinedMachines(ctx, c)
	names := slices.Collect(maps.Keys(addressesByName(joined)))
	resp, _ := c.Services(ctx)
	for _, s := range resp.Value {
		for _, h := range s.Hosts {
			if name := h.Tags.Further[agentproto.TagMachine]; name != "" {
				names = append(names, name)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// atAddress returns a copy of s that selects by IP address instead of by the machine tag.
func atAddress(s client.Selector, ip string) client.Selector {
	s = maps.Clone(s)
	delete(s, machineCondition)
	s["ip"] = ip
	return s
}

// machinesToResolve returns the joined machines among which to look up the name in s. It returns none if s already has
// an address.
func machinesToResolve(ctx context.Context, c *client.Client, s client.Selector) ([]client.Machine, error) {
	if s["ip"] != "" {
		return nil, nil
	}
	return joinedMachines(ctx, c)
}

// selectorsToDrain returns the selectors that together cover the machine in s.
func selectorsToDrain(ctx context.Context, c *client.Client, s client.Selector) ([]client.Selector, error) {
	machines, err := machinesToResolve(ctx, c, s)
	if err != nil || len(machines) == 0 {
		return []client.Selector{s}, err
	}
	resp, err := c.Services(ctx)
	if err != nil {
		return nil, err
	}
	var hosts []client.Host
	for _, service := range resp.Value {
		hosts = append(hosts, service.Hosts...)
	}
	if err := requireNotRebuilt(s[machineCondition], machines, hosts); err != nil {
		return nil, cli.NotFound(err)
	}
	ips := addressesByName(machines)[s[machineCondition]]
	if len(ips) == 0 {
		return []client.Selector{s}, nil
	}
	return coverMachine(s, ips, hosts)
}

// coverMachine chooses between the machine tag in s and the addresses of the joined machines with that name. It prefers
// the tag, which survives a change of address.
//
//	The machine's endpoints                                  One address       Several addresses
//	all have the tag                                         the tag           the tag
//	some lack the tag, and all are at its address            the address       an error
//	some lack the tag, and others have their own addresses   tag and address   an error
//	none yet                                                 tag and address   the tag
func coverMachine(s client.Selector, ips []string, hosts []client.Host) ([]client.Selector, error) {
	var anyTagged, needsTag, needsAddress bool
	for _, h := range hosts {
		tagged := h.Tags.Further[agentproto.TagMachine] == s[machineCondition]
		atMachine := slices.Contains(ips, h.IPAddress.String())
		anyTagged = anyTagged || tagged
		if tagged && !atMachine {
			needsTag = true
		}
		if atMachine && !tagged {
			needsAddress = true
		}
	}
	switch {
	case !needsAddress && (anyTagged || len(ips) > 1):
		return []client.Selector{s}, nil
	case len(ips) > 1:
		return nil, cli.Usage(fmt.Errorf("%d machines are called %s: run rollcall drain with one of their addresses: %s",
			len(ips), s[machineCondition], strings.Join(ips, ", ")))
	case needsAddress && !needsTag:
		return []client.Selector{atAddress(s, ips[0])}, nil
	default:
		return []client.Selector{s, atAddress(s, ips[0])}, nil
	}
}

// selectorsToUndrain returns every selector with which the machine in s may have been drained.
func selectorsToUndrain(ctx context.Context, c *client.Client, s client.Selector) ([]client.Selector, error) {
	machines, err := machinesToResolve(ctx, c, s)
	ips := addressesByName(machines)[s[machineCondition]]
	if len(ips) == 0 {
		ips = formerAddresses(s[machineCondition], machines)
	}
	if err != nil || len(ips) != 1 {
		return []client.Selector{s}, err
	}
	return []client.Selector{s, atAddress(s, ips[0])}, nil
}
