package peerquery

import (
	"context"
	"encoding/json"
)

// NoAnswer is the response to a request that cannot be answered. It is neither empty nor JSON, because a 0.10.0 server may
// take either for agreement.
const NoAnswer = "no answer"

// Handler answers one kind of Call.
type Handler struct {
	Kind   string
	Answer func(ctx context.Context, request []byte) (response []byte)
}

// Handle returns the Handler that answers c with the given function.
func (c Call[Request, Response]) Handle(answer func(context.Context, Request) Response) Handler {
	return Handler{Kind: string(c), Answer: func(ctx context.Context, encoded []byte) []byte {
		var request Request
		if json.Unmarshal(encoded, &request) != nil {
			return []byte(NoAnswer)
		}
		response, err := json.Marshal(answer(ctx, request))
		if err != nil {
			return []byte(NoAnswer)
		}
		return response
	}}
}

// Route returns a function that passes each encoded request to the handler of its kind.
func Route(handlers ...Handler) func(ctx context.Context, request []byte) (response []byte) {
	byKind := make(map[string]Handler, len(handlers))
	for _, h := range handlers {
		byKind[h.Kind] = h
	}
	return func(ctx context.Context, request []byte) []byte {
		var envelope struct {
			Kind string `json:"peer"`
		}
		err := json.Unmarshal(request, &envelope)
		h, known := byKind[envelope.Kind]
		if err != nil || !known {
			return []byte(NoAnswer)
		}
		return h.Answer(ctx, request)
	}
}
