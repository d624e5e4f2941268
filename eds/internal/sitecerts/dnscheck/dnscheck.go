// Package dnscheck tests whether a CA would reach the fleet's Envoys under a host name. It asks every address in DNS for
// a made-up challenge, which uses up none of the CA's limits and shows which address is wrong.
package dnscheck

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/sitecerts"
	"github.com/rollcall-fleet/rollcall/internal/certs/sitekeys"
)

const (
	lookupTimeout  = 3 * time.Second
	requestTimeout = 3 * time.Second
	maxAddresses   = 16
	maxAnswerSize  = 1 << 10 // In bytes.
)

// Checker checks hosts. All fields are required.
type Checker struct {
	Thumbprint string
	Lookup     func(ctx context.Context, network, host string) ([]netip.Addr, error)
	Dial       func(ctx context.Context, network, address string) (net.Conn, error)
}

// Check returns what DNS lists for host, and the first address that does not answer the fleet's challenges.
func (c Checker) Check(ctx context.Context, host string) sitecerts.CheckResult {
	addresses, err := c.lookup(ctx, host)
	if dnsErr, ok := errors.AsType[*net.DNSError](err); ok && dnsErr.IsNotFound {
		return sitecerts.CheckResult{IsNotInDNS: true, Problem: "the name is not in DNS"}
	}
	if err != nil {
		return sitecerts.CheckResult{Problem: "the EDS server gets no answer from DNS"}
	}
	errs := make([]error, len(addresses))
	var wg sync.WaitGroup
	for i, addr := range addresses {
		wg.Go(func() { errs[i] = c.requestChallenge(ctx, host, addr) })
	}
	wg.Wait()
	result := sitecerts.CheckResult{Addresses: addresses}
	for i, err := range errs {
		// A server without IPv6 cannot tell whether such an address works, so it relies on the others.
		lacksIPv6 := addresses[i].Is6() && (errors.Is(err, syscall.ENETUNREACH) || errors.Is(err, syscall.EADDRNOTAVAIL))
		if err == nil || (lacksIPv6 && addresses[0].Is4()) {
			continue
		}
		result.Problem = fmt.Sprintf("DNS lists %s, where port 80 does not answer", addresses[i])
		if errors.Is(err, errWrongAnswer) {
			result.Problem = fmt.Sprintf("DNS lists %s, where port 80 is not an Envoy of this fleet with --https", addresses[i])
		}
		break
	}
	return result
}

// lookup returns the sorted addresses of host, which puts IPv4 first.
func (c Checker) lookup(ctx context.Context, host string) ([]netip.Addr, error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	addresses, err := c.Lookup(ctx, "ip", host+".") // The dot keeps the resolver from trying its search domains.
	for i, addr := range addresses {
		addresses[i] = addr.Unmap()
	}
	slices.SortFunc(addresses, netip.Addr.Compare)
	addresses = slices.Compact(addresses)
	return addresses[:min(len(addresses), maxAddresses)], err
}

var errWrongAnswer = errors.New("wrong answer")

func (c Checker) requestChallenge(ctx context.Context, host string, addr netip.Addr) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	token := rand.Text()
	url := "http://" + netip.AddrPortFrom(addr, 80).String() + sitekeys.ChallengePath + token
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		return err
	}
	req.Host = host
	// The transport lets a dial outlive its request, so the dial gets the request's context.
	dial := func(_ context.Context, network, address string) (net.Conn, error) {
		return c.Dial(ctx, network, address)
	}
	resp, err := (&http.Transport{DialContext: dial, DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	answer, err := io.ReadAll(io.LimitReader(resp.Body, maxAnswerSize))
	if err == nil && string(answer) != token+"."+c.Thumbprint {
		return errWrongAnswer
	}
	return err
}
