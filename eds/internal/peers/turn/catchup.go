package turn

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
)

// A grant does not tell a server what was written while it was paused, if that server is the granter itself or the pause was
// longer than writeRetention. It therefore fetches the records from the other servers before its next turn. Anti-entropy is
// no substitute: the others may not have readmitted the server yet, and a matching digest may have waited in its socket.

// maxCatchUpBytes limits the estimated size of the records in one reply.
const maxCatchUpBytes = 1 << 20

// Store holds the overrides.
type Store interface {
	Digest() replica.Digest
	Records(include func(bucket byte) bool) iter.Seq[override.Override]
	Merge(others []override.Override) ([]override.Override, error)
	StampOf(id string) (replica.Stamp, uint64)
}

// catchUpRequest asks for the records in the buckets whose checksums differ.
type catchUpRequest struct {
	Digest replica.Digest `json:"digest"`
}

// catchUpReply holds the newest of those records. A 0.10.0 server sends none.
type catchUpReply struct {
	Records     json.RawMessage `json:"records,omitempty"` // Encoded by override.Encode.
	IsTruncated bool            `json:"truncated,omitempty"`
}

// catchUp applies what the running servers have stored, if this process has been paused since it last did so.
func (q *Queue) catchUp(ctx context.Context) (missed error) {
	began := time.Now()
	if !q.opts.PausedSince(q.caughtUpAt) {
		return nil
	}
	writes := make(Stamps)
	request := catchUpRequest{Digest: q.opts.Store.Digest()}
	for answer := range catchUpCall.All(ctx, q.opts.Ask, q.opts.Roster().Running(), maxStepWait, request) {
		switch {
		case answer.Err != nil:
			missed = fmt.Errorf("EDS server %s did not answer", answer.Server.Gossip)
		case !q.merge(answer.Value, writes):
			missed = errMissingWrites
		}
	}
	if !awaitBriefly(ctx, func(ctx context.Context) bool { return q.opts.AwaitWrites(ctx, writes) }) {
		return errMissingWrites
	}
	if missed == nil {
		q.caughtUpAt = began
	}
	return missed
}

// merge stores the records of r, and adds their resulting versions to writes. It reports whether none is missing.
func (q *Queue) merge(r catchUpReply, writes Stamps) (isComplete bool) {
	if len(r.Records) == 0 {
		return !r.IsTruncated
	}
	records, decodeErr := override.Decode(r.Records)
	_, err := q.opts.Store.Merge(records)
	for _, o := range records {
		id := o.Key.ID()
		writes[id], _ = q.opts.Store.StampOf(id)
	}
	isApplied := err == nil || errors.Is(err, replica.ErrUnwritten)
	return decodeErr == nil && isApplied && !r.IsTruncated
}

func (q *Queue) answerCatchUp(_ context.Context, request catchUpRequest) (r catchUpReply) {
	ours, theirs := q.opts.Store.Digest(), request.Digest
	differing := q.opts.Store.Records(func(bucket byte) bool { return ours[bucket] != theirs[bucket] })
	newestFirst := slices.SortedFunc(differing, func(a, b override.Override) int { return b.Stamp.Compare(a.Stamp) })
	size := 0
	for i, o := range newestFirst {
		if size += o.Length(); size > maxCatchUpBytes {
			newestFirst, r.IsTruncated = newestFirst[:i], true
			break
		}
	}
	r.Records, _ = override.Encode(newestFirst) // The store has encoded them before.
	return r
}
