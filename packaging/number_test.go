package packaging

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// dpkg must take each package for newer than the one before it, or apt keeps the old one.
func TestLaterCommitsMakeNewerPackages(t *testing.T) {
	prereq.Program(t, "dpkg", "dpkg")
	before := "0.0.0~ec04b0a1" // as packages without a tag were once named
	for _, commit := range []struct{ described, epoch string }{
		{"f304b0a1", "1700000000"}, {"0104b0a1", "1700000001"}, {"", "1700000002"},
		{"v0.1.0", "1700000003"}, {"v0.1.0-1-gf304b0a1", "1700000004"}, {"v0.1.0-12-g0104b0a1", "1700000005"},
		{"v0.1.1-rc.1", "1700000006"}, {"v0.1.1-rc.1-1-gf304b0a1", "1700000007"}, {"v0.1.1-rc.2", "1700000008"}, {"v0.1.1", "1700000009"},
		{"v0.1.9", "1700000010"}, {"v0.1.9-3-gf304b0a1", "1700000011"}, {"v0.1.10", "1700000012"},
	} {
		out, err := exec.Command("../scripts/number.sh", commit.described, commit.epoch).Output()
		if err != nil {
			t.Fatal(err)
		}
		number := strings.Replace(strings.TrimSpace(string(out)), "-", "~", 1) // as nfpm does
		if err := exec.Command("dpkg", "--compare-versions", before, "lt", number).Run(); err != nil {
			t.Errorf("%s of %q is not newer than %s: %v", number, commit.described, before, err)
		}
		before = number
	}
}
