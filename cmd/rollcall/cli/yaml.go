package cli

import (
	"errors"
	"fmt"
	"io"
	"os"

	"go.yaml.in/yaml/v4"

	"github.com/rollcall-fleet/rollcall/internal/config/textfile"
	"github.com/rollcall-fleet/rollcall/internal/config/yamlfile"
)

// maxYAML is the length of the longest file that is read, in bytes.
const maxYAML = 1 << 20

// ReadYAML returns the value in a YAML file, with its lines; an empty mapping where the file has none.
// "-" stands for stdin, unless that is nil.
func ReadYAML(path string, stdin io.Reader) (*yaml.Node, error) {
	if path != "-" || stdin == nil {
		f, err := os.Open(path) // #nosec G304 -- the caller names it
		if err != nil {
			return nil, err
		}
		defer f.Close()
		stdin = f
	}
	file, err := io.ReadAll(io.LimitReader(stdin, maxYAML+1))
	if err == nil && len(file) > maxYAML {
		err = fmt.Errorf("it is longer than %d bytes", maxYAML)
	}
	var root *yaml.Node
	if err == nil {
		root, err = yamlfile.Parse(file)
	}
	if err != nil {
		return nil, InFile(path, err)
	}
	return root, nil
}

// InFile names the file in which err is, as FILE:LINE where the line is known: editors and terminals open that.
func InFile(path string, err error) error {
	if e, ok := errors.AsType[*textfile.LineError](err); ok {
		return fmt.Errorf("%s:%d: %w", path, e.Line, e.Err)
	}
	return fmt.Errorf("%s: %w", path, err)
}
