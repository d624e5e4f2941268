package api

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/web/problem"
)

// noOverrideETag is the ETag of an endpoint or a service that has no overrides.
const noOverrideETag = "auto"

// precondition holds a request's If-Match and If-None-Match headers (RFC 9110, sections 13.1.1 and 13.1.2). A nil field
// means that the header is absent and imposes no condition.
//
// They let an operator change an override (a stored instruction, such as a drain) only if nobody else has changed it
// since it was read. There are two kinds of ETag: one for each override, and one that covers all of a service's
// overrides. The store passes both to the check function that forService or forOverride returns.
type precondition struct{ match, noneMatch *etagList }

func readPrecondition(r *http.Request) (c precondition, err error) {
	if c.match, err = readETags(r, "If-Match"); err != nil {
		return c, err
	}
	c.noneMatch, err = readETags(r, "If-None-Match")
	return c, err
}

// etagList is the parsed value of an If-Match or If-None-Match header.
type etagList struct {
	any  bool // The header is "*".
	list []string
}

// encodingSuffix matches what compressing proxies append to an ETag. Apache adds -gzip, and others add /gzip or --gzip.
var encodingSuffix = regexp.MustCompile(`[-/;]+(gzip|br|zstd|deflate)$`)

// readETags parses a header, and returns nil if it is absent. Our ETags identify a state of the overrides regardless of
// content encoding, so the W/ prefix and the suffix that compressing proxies add are removed.
func readETags(r *http.Request, header string) (*etagList, error) {
	lines := r.Header.Values(header)
	if len(lines) == 0 {
		return nil, nil
	}
	t, rest := &etagList{}, strings.TrimSpace(strings.Join(lines, ","))
	if rest == "*" {
		t.any = true
		return t, nil
	}
	for more := true; more; {
		rest = strings.TrimPrefix(strings.TrimSpace(rest), "W/")
		tag, after, ok := strings.Cut(strings.TrimPrefix(rest, `"`), `"`)
		if !ok || !strings.HasPrefix(rest, `"`) {
			return nil, problemf(http.StatusBadRequest,
				`%s is %.100q: want "*" or the value of ETag, in its quotes`, header, strings.Join(lines, ","))
		}
		t.list = append(t.list, encodingSuffix.ReplaceAllString(tag, ""))
		after = strings.TrimSpace(after)
		rest, more = strings.CutPrefix(after, ",")
		if !more && after != "" {
			return nil, problemf(http.StatusBadRequest, "%s has unexpected %.100q after a tag", header, after)
		}
	}
	return t, nil
}

// matches reports whether the list contains the current ETag. "*" matches only if the resource exists.
func (t *etagList) matches(tag string, exists bool) bool {
	matchesWildcard := t.any && exists
	return matchesWildcard || slices.Contains(t.list, tag)
}

func (c precondition) allows(tag string, exists bool) bool {
	passesIfMatch := c.match == nil || c.match.matches(tag, exists)
	passesIfNoneMatch := c.noneMatch == nil || !c.noneMatch.matches(tag, exists)
	return passesIfMatch && passesIfNoneMatch
}

// requiresOnlyExistence reports whether the only condition is "If-Match: *".
func (c precondition) requiresOnlyExistence() bool {
	return c.match != nil && c.match.any && c.noneMatch == nil
}

// requiresVersion reports whether If-Match lists ETags.
func (c precondition) requiresVersion() bool { return c.match != nil && !c.match.any }

// listsTag reports whether If-Match lists this ETag.
func (c precondition) listsTag(tag string) bool {
	return c.match != nil && slices.Contains(c.match.list, tag)
}

// isAbsent reports whether the request has no condition.
func (c precondition) isAbsent() bool { return c.match == nil && c.noneMatch == nil }

// require returns a problem unless the conditions hold for an existing resource that is no override. what names the resource.
func (c precondition) require(tag, what string) error {
	if c.allows(tag, true) {
		return nil
	}
	return problemf(http.StatusPreconditionFailed,
		"nothing was changed, because the state of %s does not match the request's condition: read it again", what)
}

// withoutETag wraps a write to a resource that has no ETag, so that it refuses a condition instead of ignoring it.
func withoutETag(h handler) handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		c, err := readPrecondition(r)
		if err != nil {
			return err
		}
		if c.requiresVersion() {
			return problemf(http.StatusPreconditionFailed, "nothing was changed, because this path has no ETag: leave out If-Match")
		}
		return h(w, r)
	}
}

// hashETag returns the ETag of a state that consists of these parts, in any order.
func hashETag(parts []string) string {
	sum := sha256.Sum256([]byte(strings.Join(slices.Sorted(slices.Values(parts)), "\n")))
	return hex.EncodeToString(sum[:16])
}

// hasWildcard reports whether either header is "*".
func (c precondition) hasWildcard() bool {
	return (c.match != nil && c.match.any) || (c.noneMatch != nil && c.noneMatch.any)
}

// etagCheck reports whether a write's preconditions hold for the current ETags. The store calls it inside the transaction.
type etagCheck = func(serviceTag, overrideTag string) bool

// forService returns a check against the ETag that covers all of a service's overrides. serviceExists is needed for the
// header value "*".
func (c precondition) forService(serviceExists func() bool) etagCheck {
	return func(serviceTag, _ string) bool {
		return c.allows(cmp.Or(serviceTag, noOverrideETag), c.hasWildcard() && serviceExists())
	}
}

// forOverride returns a check against the ETag of a single override. existsWithoutOverride says whether the resource,
// such as an endpoint, exists even if it has no override. That matters only for the header value "*".
func (c precondition) forOverride(existsWithoutOverride func() bool) etagCheck {
	return func(_, overrideTag string) bool {
		if overrideTag == "" {
			return c.allows(noOverrideETag, c.hasWildcard() && existsWithoutOverride())
		}
		return c.allows(overrideTag, true)
	}
}

// forBareOverride is like forOverride for a resource that is nothing but its override, such as a split.
func (c precondition) forBareOverride() etagCheck {
	return c.forOverride(func() bool { return false })
}

// ifNoneMatchProblem returns the response for a write that failed because of If-None-Match alone. It returns nil for
// any other error.
func ifNoneMatchProblem(r *http.Request, err error) *problem.Problem {
	if !errors.Is(err, override.ErrStale) || r.Header.Get("If-None-Match") == "" || r.Header.Get("If-Match") != "" {
		return nil
	}
	return problemf(http.StatusPreconditionFailed,
		"nothing was changed: the current state matches If-None-Match (with *, the resource must not exist)")
}

// setETag sets the ETag header. An empty tag means that there is no override.
func setETag(w http.ResponseWriter, tag string) {
	w.Header().Set("ETag", `"`+cmp.Or(tag, noOverrideETag)+`"`)
}
