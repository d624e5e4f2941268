package client

import (
	"context"
	"net/http"
	"time"
)

const (
	// CertificatesEvery is how often a CertificateReport with problems must be repeated. The server forgets a report
	// after three times this interval.
	CertificatesEvery = 10 * time.Second
	// MaxCertificateProblems is the largest number of problems in one CertificateReport.
	MaxCertificateProblems = 10
)

// CertificateReport lists the problems with the TLS certificates that an Envoy presents to its callers.
type CertificateReport struct {
	Node     string               `json:"node"`
	Listener string               `json:"listener"` // Distinguishes the Envoys on one machine.
	Problems []CertificateProblem `json:"problems"` // An empty list clears earlier problems.
}

// CertificateProblem is one problem that a person has to fix.
type CertificateProblem struct {
	Name string `json:"name"` // What the problem concerns, such as a file.
	Text string `json:"text"`
}

// ReportCertificates reports an Envoy's certificate problems, so that they appear in the fleet's status.
func (c *Client) ReportCertificates(ctx context.Context, r CertificateReport) error {
	_, err := c.do(ctx, request{method: http.MethodPut, path: "/clients/certificates", body: r})
	return err
}
