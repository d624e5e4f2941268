package certdir

import (
	"path/filepath"
	"testing"
	"time"
)

func TestExpiryIsReportedWithAQuarterOfTheLifetimeLeft(t *testing.T) {
	const day = 24 * time.Hour
	for _, test := range []struct{ lifetime, quietWith, reportedWith time.Duration }{
		{day, 7 * time.Hour, 5 * time.Hour},
		{45 * day, 12 * day, 11 * day},
		{90 * day, 22 * day, 20 * day},
		{365 * day, 22 * day, 20 * day},
	} {
		dir := t.TempDir()
		newAuthority(t).issue(filepath.Join(dir, "a.crt"), filepath.Join(dir, "a.key"), test.lifetime, "a.test")
		watched := watchDir(dir)
		expiry := watched.Certificates()[0].NotAfter
		watched.Scan(expiry.Add(-test.quietWith))
		if err := watched.Err(); err != nil {
			t.Errorf("with %s of %s left: %v", test.quietWith, test.lifetime, err)
		}
		watched.Scan(expiry.Add(-test.reportedWith))
		if watched.Err() == nil {
			t.Errorf("with %s of %s left, nothing is reported", test.reportedWith, test.lifetime)
		}
	}
}
