package certs

import "time"

// maxExpiryWarning keeps the warning about a long-lived certificate from starting before its renewal, which ACME clients
// attempt 30 days before the expiry.
const maxExpiryWarning = 21 * 24 * time.Hour

// WarnFrom returns when a site's certificate is reported because its renewal is overdue. That is with a quarter of its
// lifetime left, because ACME clients renew with a third left.
func WarnFrom(notBefore, notAfter time.Time) time.Time {
	return notAfter.Add(-min(notAfter.Sub(notBefore)/4, maxExpiryWarning))
}
