package certdir

import (
	"maps"
	"slices"
	"strings"
)

// Site is a set of host names for which a server presents the same certificates.
type Site struct {
	// Names lists the names that select the site. It is empty if the site only serves IP addresses.
	Names []string
	// Certificates holds one certificate, or an RSA certificate followed by an ECDSA certificate. Their Names are
	// complete, so they may include names that select another site.
	Certificates []Certificate
}

// Sites assigns each host name to the certificate that expires last, as Certificates does. If a valid certificate with
// the other type of key also covers the name, the site has both, because some clients support only one type.
func (d *Dir) Sites() (sites []Site) {
	siteByFiles := make(map[[2]string]int) // Indexes into sites.
	for _, preferred := range d.Certificates() {
		complete := *d.entries[preferred.File].current
		if len(preferred.Names) == 0 {
			sites = append(sites, Site{Certificates: []Certificate{complete}})
		}
		for _, name := range preferred.Names {
			certificates := []Certificate{complete}
			if other := d.alternative(name, complete); other != nil && other.isRSA {
				certificates = []Certificate{*other, complete}
			} else if other != nil {
				certificates = append(certificates, *other)
			}
			files := [2]string{certificates[0].File, certificates[len(certificates)-1].File}
			i, exists := siteByFiles[files]
			if !exists {
				i, siteByFiles[files] = len(sites), len(sites)
				sites = append(sites, Site{Certificates: certificates})
			}
			sites[i].Names = append(sites[i].Names, name)
		}
	}
	return sites
}

// alternative returns the longest-lived certificate for name whose type of key differs from that of c, or nil. It
// ignores expired certificates, because a client that preferred their type would fail although c is valid.
func (d *Dir) alternative(name string, c Certificate) (best *Certificate) {
	_, parent, _ := strings.Cut(name, ".")
	for _, file := range slices.Sorted(maps.Keys(d.entries)) {
		other := d.entries[file].current
		if other == nil || other.isRSA == c.isRSA || d.entries[file].isExpired {
			continue
		}
		covers := slices.Contains(other.Names, name) || slices.Contains(other.Names, "*."+parent)
		if covers && (best == nil || other.NotAfter.After(best.NotAfter)) {
			best = other
		}
	}
	return best
}

func (d *Dir) hasBothKeyTypes() bool {
	seen := make(map[bool]bool) // Keyed by isRSA.
	for _, e := range d.entries {
		if e.current != nil {
			seen[e.current.isRSA] = true
		}
	}
	return len(seen) == 2
}
