package envoyrun

import (
	"log/slog"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/envoyrun/certdir"
)

// LoadCertificates returns the usable certificates in dir as static files, for a bootstrap that is used without Run. It
// returns them even with an error, which lists the certificates that cannot be used.
func LoadCertificates(dir string) ([]envoy.Certificate, error) {
	found := certdir.New(dir, slog.New(slog.DiscardHandler))
	found.Scan(time.Now())
	certificates := envoyCertificates(found.Sites(), func(c certdir.Certificate) envoy.Certificate {
		return envoy.Certificate{Chain: c.File, Key: c.Key}
	})
	return certificates, found.Err()
}

// envoyCertificates converts sites for package envoy. locate returns the files from which Envoy reads a certificate.
// Sites for IP addresses come first, because Envoy presents the first certificate to callers that send no server name
// (SNI).
func envoyCertificates(sites []certdir.Site, locate func(certdir.Certificate) envoy.Certificate) []envoy.Certificate {
	var forIPs, others []envoy.Certificate
	for _, site := range sites {
		converted := locate(site.Certificates[0])
		if len(site.Certificates) > 1 {
			converted.Alternative = new(locate(site.Certificates[1]))
		}
		converted.Names = site.Names
		coversIP := false
		for _, c := range site.Certificates {
			coversIP = coversIP || c.CoversIP
			for _, name := range c.Names {
				if !slices.Contains(site.Names, name) && !slices.Contains(converted.OtherNames, name) {
					converted.OtherNames = append(converted.OtherNames, name)
				}
			}
		}
		if coversIP {
			forIPs = append(forIPs, converted)
		} else {
			others = append(others, converted)
		}
	}
	return append(forIPs, others...)
}
