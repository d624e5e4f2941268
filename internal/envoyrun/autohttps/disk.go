package autohttps

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/rollcall-fleet/rollcall/internal/certs/sitekeys"
	"github.com/rollcall-fleet/rollcall/internal/sys/atomicfile"
)

const fileName = "certificates.json"

// savedFile is the content of the file.
type savedFile struct {
	Certificates []sitekeys.Certificate `json:"certificates"`
}

// makePrivateDir creates a directory that only this user can enter, or makes an existing one so.
func makePrivateDir(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	return os.Chmod(dir, 0o700) // #nosec G302 -- a directory needs the search permission
}

func isDiskFull(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

func load(dir string) ([]sitekeys.Certificate, error) {
	content, err := os.ReadFile(filepath.Join(dir, fileName))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var saved savedFile
	err = json.Unmarshal(content, &saved)
	return saved.Certificates, err
}

func store(dir string, certificates []sitekeys.Certificate) error {
	content, err := json.Marshal(savedFile{certificates})
	if err != nil {
		return err
	}
	if err := makePrivateDir(dir); err != nil {
		return err
	}
	return atomicfile.Write(filepath.Join(dir, fileName), content, nil)
}
