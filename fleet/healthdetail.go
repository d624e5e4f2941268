package fleet

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
)

// appendHealthDetail appends Member.HealthDetail to an unfinished JSON object, unless it might not fit in MaxMeta.
//
// Room for a signature is kept even if there is none, because signing must not change the other fields. The size is
// measured with the escapes that json.Marshal adds when it embeds the metadata in a registration.
func appendHealthDetail(object []byte, detail string) ([]byte, error) {
	if detail == "" {
		return object, nil
	}
	// Invalid UTF-8 would be encoded differently by the server that verifies the signature.
	value, err := marshalUnescaped(strings.ToValidUTF8(detail, "?"))
	if err != nil {
		return nil, err
	}
	extended := fmt.Appendf(slices.Clip(object), `,"hr":%s`, value)
	var embedded bytes.Buffer
	json.HTMLEscape(&embedded, extended)
	if embedded.Len()+signatureFieldSize+len("}") > MaxMeta {
		return object, nil
	}
	return extended, nil
}
