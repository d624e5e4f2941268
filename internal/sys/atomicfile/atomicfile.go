// Package atomicfile replaces files so that a reader sees either the old content or the new, even after a crash. It is
// used for gossip keys, a machine's credentials and the configuration files that Envoy watches.
package atomicfile

import (
	"errors"
	"os"
	"path/filepath"
)

// Write writes content to a temporary file in the same directory as path, flushes it to disk and renames it to path.
// If Write fails, path is unchanged. A crash can leave the temporary file behind: its name is ".NAME-" and a random
// suffix, where NAME is the last element of path.
//
// The file has mode 0600. If setPermissions is not nil, it is called before the rename and can change the mode or
// owner, so that path never has the wrong permissions.
func Write(path string, content []byte, setPermissions func(*os.File) error) error {
	temp, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+"-*")
	if err != nil {
		return err
	}
	_, err = temp.Write(content)
	if err == nil && setPermissions != nil {
		err = setPermissions(temp)
	}
	err = errors.Join(err, temp.Sync(), temp.Close())
	if err == nil {
		err = os.Rename(temp.Name(), path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(temp.Name()))
	}
	return nil
}
