package setup

import (
	"context"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/cmd/internal/provision"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
)

// parseInit returns the request that the command would carry out.
func parseInit(args ...string) (request provision.Request, err error) {
	root := cli.Root(NewInit(func(_ context.Context, r provision.Request, _ joinclient.Dir, _ io.Writer) error {
		request = r
		return nil
	}))
	root.SetArgs(append([]string{"init", "--joined", "none"}, args...))
	err = root.Execute()
	return request, err
}

func TestInitNormalizesDomains(t *testing.T) {
	request, err := parseInit("--domain", "Example.ORG.", "--domain", "example.net, example.com")
	if want := []string{"example.org", "example.net", "example.com"}; err != nil || !slices.Equal(request.Domains, want) {
		t.Errorf("got %q and %v, want %q", request.Domains, err, want)
	}
}

func TestInitRejectsBadFlags(t *testing.T) {
	for _, arg := range []string{
		"--domain=", "--domain=*.example.org", "--domain=https://example.org", "--domain=shop", "--domain=10.0.0.5",
		"--domain=example.org\nip: 0.0.0.0", "--ip=0.0.0.0", "--acme-directory=http://127.0.0.1/dir", "--acme-ca=init.go",
	} {
		flag, _, _ := strings.Cut(arg, "=")
		if _, err := parseInit(arg); cli.ExitCode(err) != cli.ExitUsage || !strings.Contains(err.Error(), flag) {
			t.Errorf("%q gives %v, want a usage error about %s", arg, err, flag)
		}
	}
}
