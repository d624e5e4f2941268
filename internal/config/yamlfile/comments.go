package yamlfile

import (
	"bytes"
	"errors"
	"slices"

	"go.yaml.in/yaml/v4"
)

const unspacedCommentMessage = "found a comment without preceding whitespace"

// maxRepairBytes limits how much text is parsed again, because each repair of a comment costs a pass over the file up to
// that comment. It allows a comment on every line of a file with 1,000 lines.
const maxRepairBytes = 32 << 20

// parseRepairingComments is like firstDocument, but accepts a comment directly after a bracket, a comma or a closing quote,
// as many other parsers do. Only the parser can tell such a comment from a "#" in a value, so the missing space is inserted
// where it reports one.
func parseRepairingComments(text []byte) (*yaml.Node, error) {
	for parsed := 0; ; {
		root, err := firstDocument(text)
		e, ok := errors.AsType[*yaml.LoadError](err)
		if !ok || e.Message != unspacedCommentMessage {
			return root, err
		}
		at := byteOffset(text, e.Mark.Index)
		parsed += at
		if parsed > maxRepairBytes || !bytes.HasPrefix(text[at:], []byte("#")) {
			return nil, err
		}
		text = slices.Concat(text[:at], []byte(" "), text[at:])
	}
}

// byteOffset returns where the character with the given index begins.
func byteOffset(text []byte, index int) int {
	for offset := range string(text) {
		if index == 0 {
			return offset
		}
		index--
	}
	return len(text)
}
