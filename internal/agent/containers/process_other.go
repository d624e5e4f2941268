//go:build !linux

package containers

import (
	"errors"
	"os"
)

func openProcess(int, string) (*os.File, error) {
	return nil, errors.New("container processes can only be watched on Linux")
}

func isContainerProcess(int, string) bool { return false }

func waitForExit(*os.File) bool { return false }
