package acmeca

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/mholt/acmez/v3/acme"
)

// order is the exchange with the CA about one certificate. Each of its steps can be repeated, whether or not the CA has
// processed the previous try.
type order struct {
	client    *acme.Client
	transport *politeTransport
	host      string
	csr       []byte
	replaces  *x509.Certificate // Nil unless this is a renewal.

	account   acme.Account
	state     acme.Order // What the CA last said about the order.
	isIssuing bool       // The CA has accepted the CSR, so the certificate counts against its limits.
	isInDoubt bool       // The CSR was sent, but the order cannot be read.
	chain     []byte
}

// register looks up the account of a known key, and creates the account again if the CA has forgotten it.
func (o *order) register(ctx context.Context) error {
	account, err := o.client.NewAccount(ctx, o.account)
	if err == nil {
		o.account = account
	}
	return err
}

func (o *order) create(ctx context.Context) error {
	request := acme.Order{Identifiers: []acme.Identifier{{Type: "dns", Value: o.host}}}
	directory, err := o.client.GetDirectory(ctx)
	if err != nil {
		return err
	}
	if o.replaces != nil && directory.RenewalInfo != "" {
		renewal := request
		renewal.Replaces, _ = acme.ARIUniqueIdentifier(o.replaces) // Without an identifier, this is an ordinary order.
		o.state, err = o.client.NewOrder(ctx, o.account, renewal)
		// A busy CA gets the reference again, because it exempts the renewal from rate limits.
		if status := o.transport.lastStatus; status == http.StatusTooManyRequests || status == http.StatusServiceUnavailable {
			return err
		}
		// CAs have various reasons to reject the reference to the old certificate, and would do so until it has expired.
		if !isProblem(err) {
			return err
		}
	}
	o.state, err = o.client.NewOrder(ctx, o.account, request)
	return err
}

// complete has the CA validate the host, and fetches the chain that it then issues.
func (o *order) complete(ctx context.Context) error {
	for _, url := range o.state.Authorizations {
		if err := o.authorize(ctx, url); err != nil {
			return err
		}
	}
	if err := o.retry(ctx, o.finalize); err != nil {
		return err
	}
	return o.retry(ctx, o.download)
}

func (o *order) authorize(ctx context.Context, url string) error {
	var authorization acme.Authorization
	err := o.retry(ctx, func(ctx context.Context) (err error) {
		authorization, err = o.startChallenge(ctx, url)
		return err
	})
	if err != nil {
		return err
	}
	err = o.retry(ctx, func(ctx context.Context) (err error) {
		authorization, err = o.client.PollAuthorization(ctx, o.account, authorization)
		return err
	})
	if err == nil {
		return nil
	}
	// A CA may keep a failed challenge pending, and attach the reason (RFC 8555, section 8.2). step-ca does so.
	if challenge, _ := httpChallenge(authorization); challenge.Error != nil {
		return *challenge.Error
	}
	if errors.Is(err, context.DeadlineExceeded) && !isTransient(err) {
		return errors.New("it has not validated the host in time: check that it can reach port 80")
	}
	return err
}

// startChallenge asks the CA to validate the host, unless it has already begun.
func (o *order) startChallenge(ctx context.Context, url string) (acme.Authorization, error) {
	authorization, err := o.client.GetAuthorization(ctx, o.account, url)
	if err != nil || authorization.Status != acme.StatusPending {
		return authorization, err
	}
	challenge, ok := httpChallenge(authorization)
	if !ok {
		return authorization, errors.New("it offers no HTTP challenge")
	}
	if challenge.Status != acme.StatusProcessing {
		_, err = o.client.InitiateChallenge(ctx, o.account, challenge)
	}
	return authorization, err
}

func httpChallenge(a acme.Authorization) (acme.Challenge, bool) {
	i := slices.IndexFunc(a.Challenges, func(c acme.Challenge) bool { return c.Type == acme.ChallengeTypeHTTP01 })
	if i < 0 {
		return acme.Challenge{}, false
	}
	return a.Challenges[i], true
}

// finalize sends the CSR, and succeeds once the certificate exists. After an error it reads the order, because the CA may
// have accepted the CSR although its response was lost.
func (o *order) finalize(ctx context.Context) error {
	var sendErr error
	if !o.isIssuing {
		sendErr = o.update(o.client.FinalizeOrder(ctx, o.account, o.state, o.csr))
		if sendErr == nil {
			return nil
		}
	}
	err := o.update(o.client.GetOrder(ctx, o.account, o.state))
	o.isInDoubt = err != nil
	if err != nil {
		return err
	}
	switch {
	case o.state.Status == acme.StatusValid:
		return nil
	case !o.isIssuing && (isTransient(sendErr) || isProblem(sendErr)):
		return sendErr
	case o.state.Status != acme.StatusInvalid: // The CA is still at work, or the answer is from a replica that lags.
		return transientError{fmt.Errorf("the order is still %s", o.state.Status)}
	case o.state.Error != nil:
		return *o.state.Error
	}
	return errors.New("the order has become invalid")
}

// update records the result of a request that returns the order, and classifies its error.
func (o *order) update(state acme.Order, err error) error {
	o.state = state
	if state.Status == acme.StatusProcessing || state.Status == acme.StatusValid {
		o.isIssuing = true
	}
	return o.classify(err)
}

func (o *order) download(ctx context.Context) error {
	chains, err := o.client.GetCertificateChain(ctx, o.account, o.state.Certificate)
	if err == nil {
		o.chain = chains[0].ChainPEM
	}
	return err
}

// isProblem reports whether err is one that the CA itself has sent.
func isProblem(err error) bool {
	_, ok := errors.AsType[acme.Problem](err)
	return ok
}
