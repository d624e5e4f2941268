package upstream_test

import (
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// allowedModules lists the modules that may be linked into an application that registers itself: rollcall, memberlist,
// and their essential dependencies.
var allowedModules = []string{
	"github.com/rollcall-fleet/rollcall",
	"github.com/google/uuid",
	"github.com/hashicorp/memberlist",

	"github.com/google/btree",
	"github.com/hashicorp/errwrap",
	"github.com/hashicorp/go-immutable-radix",
	"github.com/hashicorp/go-metrics",
	"github.com/hashicorp/go-msgpack/v2",
	"github.com/hashicorp/go-multierror",
	"github.com/hashicorp/go-sockaddr",
	"github.com/hashicorp/golang-lru",
	"github.com/miekg/dns",
	"github.com/sean-/seed",
	"golang.org/x/net",
	"golang.org/x/sync",
	"golang.org/x/sys",
	"golang.org/x/text", // Only the Unicode decoders are used, which have no tables.
	"golang.org/x/time", // Only the package rate is used, which has 500 lines.
}

// allowedOwnPackages lists the packages of this module that such an application may link.
var allowedOwnPackages = []string{"fleet", "gossip", "gossip/internal/link", "gossip/internal/message", "internal/limit/fairsem", "internal/util/panics", "internal/limit/logthrottle", "cmd/internal/hello", "internal/latejoin", "internal/machinedir", "internal/util/latest", "internal/sys/localaddr", "internal/sys/hostos", "internal/config/opterr", "internal/limit/ratelimit", "internal/config/reload", "internal/auth/keyfile", "internal/util/swimwire", "internal/util/sanitize", "internal/config/textfile", "internal/config/userinput", "internal/sys/openconns", "internal/sys/knock", "internal/healthcheck", "internal/sys/atomicfile", "internal/util/plural", "internal/util/backoff", "internal/util/periodic", "internal/util/draintime", "internal/splitnotice", "upstream"}

func TestRegisteringPullsInMemberlistAndLittleElse(t *testing.T) {
	t.Parallel()
	const format = `{{with .Module}}{{.Path}} {{end}}{{.ImportPath}}`
	out, err := exec.CommandContext(t.Context(), "go", "list", "-deps", "-f", format, ".", "../cmd/internal/hello").Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	for line := range strings.Lines(string(out)) {
		module, pkg, ok := strings.Cut(strings.TrimSpace(line), " ")
		if !ok {
			continue // Packages of the standard library have no module.
		}
		own, isOwn := strings.CutPrefix(pkg, allowedModules[0]+"/")
		if !slices.Contains(allowedModules, module) || (isOwn && !slices.Contains(allowedOwnPackages, own)) {
			t.Errorf("upstream depends on %s", pkg)
		}
	}
}
