package packaging

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// printExemptUnits loads the configuration, which is Perl, and prints those of its arguments that are exempt. Docker
// stands for needrestart's own exemptions, which must survive.
const printExemptUnits = `
our %nrconf = (override_rc => {qr(^docker) => 0});
defined(do "./needrestart/rollcall.conf") or die "$@ $!";
for my $unit (@ARGV) {
	print "$unit\n" if grep { $unit =~ $_ && !$nrconf{override_rc}{$_} } keys %{$nrconf{override_rc}};
}`

func TestNeedrestartLeavesEveryUnitAlone(t *testing.T) {
	prereq.Program(t, "perl", "perl-base")
	files, err := filepath.Glob("systemd/*.service")
	if err != nil || len(files) == 0 {
		t.Fatalf("found the units %v: %v", files, err)
	}
	want := []string{"docker.service"}
	for _, file := range files {
		want = append(want, strings.Replace(filepath.Base(file), "@", "@shop", 1))
	}
	args := append([]string{"-we", printExemptUnits, "nginx.service", "rollcaller.service"}, want...)
	out, err := exec.CommandContext(t.Context(), "perl", args...).CombinedOutput()
	if err != nil || !slices.Equal(strings.Fields(string(out)), want) {
		t.Errorf("got error %v and the exempt units\n%swant %v", err, out, want)
	}
	contents, err := os.ReadFile("nfpm.yaml")
	if err != nil || !strings.Contains(string(contents), "needrestart/rollcall.conf, dst: /etc/needrestart/conf.d/") {
		t.Errorf("the package does not install the exemption (error %v)", err)
	}
}
