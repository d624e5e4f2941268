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

// maxYAMLBytes limits the size of a YAML file.
const maxYAMLBytes = 1 << 20

// ReadYAML parses a YAML file into nodes with line numbers. An empty file yields an empty mapping. The path "-" means
// stdin, unless stdin is nil.
func ReadYAML(path string, stdin io.Reader) (*yaml.Node, error) {
	if path != "-" || stdin == nil {
		f, err := os.Open(path) // #nosec G304 -- the caller names it
		if err != nil {
			return nil, err
		}
		defer f.Close()
		stdin = f
	}
	content, err := io.ReadAll(io.LimitReader(stdin, maxYAMLBytes+1))
	if err == nil && len(content) > maxYAMLBytes {
		err = fmt.Errorf("it is longer than %d bytes", maxYAMLBytes)
	}
	var root *yaml.Node
	if err == nil {
		root, err = yamlfile.Parse(content)
	}
	if err != nil {
		return nil, FileError(path, err)
	}
	return root, nil
}

// FileError prefixes err with the path of the file, as FILE:LINE if the line is known. Editors and terminals can open
// that form.
func FileError(path string, err error) error {
	if e, ok := errors.AsType[*textfile.LineError](err); ok {
		return fmt.Errorf("%s:%d: %w", path, e.Line, e.Err)
	}
	return fmt.Errorf("%s: %w", path, err)
}
