package e2e

const (
	httpsPage           = "docs/https.md"
	ownCertificatesPage = "docs/own-certificates.md"
)
