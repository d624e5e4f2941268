package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/peers/turn"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
)

// transaction is what a request or a file asks of the override store.
type transaction struct {
	edits []override.Edit
	// check runs before anything is stored, and returns the Snapshot that would result from the proposed overrides. An error
	// aborts the transaction. For a dry run, that error is a *dryRunResult. check may be nil.
	check    func(proposed []override.Override) (*registry.Snapshot, error)
	warnings []string // What the planner noticed about the input.
}

// planner turns a request into a transaction. Every decision that depends on the stored overrides belongs in the planner or
// in its transaction, because what a handler reads earlier may be outdated by then.
type planner func(current overrideState) (transaction, error)

// commitResult describes a transaction that has been stored, or that a dry run would store.
type commitResult struct {
	keys          []override.Key      // The key of each edit.
	replaced      []override.Override // The override that each edit found in the store.
	written       []override.Override // The result of each edit. Zero if the edit changed nothing.
	before, after overrideState
	revision      uint64 // Zero if nothing changed.
	isVisible     bool   // Whether the registry has applied the edits in time.
	warnings      []string
	// Whether a warning is about a login, and must therefore reach even a caller who expects no body.
	concernsLogin bool
}

// commit checks a write, stores it, waits until the registry has applied it, and works out its warnings. Requests and files
// all take this path, and so get the same safeguards. A dry run ends with a *dryRunResult that holds the same warnings.
func (a *apiHandler) commit(r *http.Request, opts writeOptions, plan planner) (commitResult, error) {
	result, err := a.storeInTurn(r.Context(), opts, plan)
	dry, isDryRun := errors.AsType[*dryRunResult](err)
	if err != nil && !isDryRun {
		return commitResult{}, err
	}
	if !isDryRun {
		result.after, result.isVisible = a.awaitState(r, result)
	}
	a.addWarnings(r, opts, &result)
	if isDryRun {
		*dry.warnings = result.warnings
	}
	return result, err
}

// commitEdits commits edits that are known in advance. See planEdits.
func (a *apiHandler) commitEdits(r *http.Request, opts writeOptions, edits ...override.Edit) (commitResult, error) {
	return a.commit(r, opts, func(overrideState) (transaction, error) { return a.planEdits(r, opts, edits...) })
}

// planEdits returns the transaction for edits that all concern one service, one route or one selector, which matches
// endpoints by zone, region, address or tag.
//
// If the write needs checking, the registry computes a preview inside the transaction: the Snapshot that would result
// from the edits. checkWrite compares that with the current Snapshot, and can abort the transaction.
func (a *apiHandler) planEdits(r *http.Request, opts writeOptions, edits ...override.Edit) (transaction, error) {
	if err := a.requireServices(opts); err != nil {
		return transaction{}, err
	}
	tx := transaction{edits: edits}
	// A write needs no preview unless it is a dry run, must keep a minimum of endpoints, or sets a traffic split, which
	// may be unachievable.
	mustKeepEndpoints := opts.minServed > 0 || opts.keepsGroups
	if !opts.dryRun && !mustKeepEndpoints && edits[0].Key.Kind() != override.KindSplit {
		return tx, nil
	}
	tx.check = func(proposed []override.Override) (*registry.Snapshot, error) {
		was, next, err := a.previewSnapshots(r, proposed)
		if err != nil {
			return nil, err
		}
		var replaced *client.Override
		if opts.dryRun {
			current, _ := a.Overrides.Active()
			replaced = findReplacedOverride(opts.actor, edits, overrideState{current, was}, overrideState{proposed, next})
		}
		return next, a.checkWrite(opts, edits[0].Key, was, next, replaced)
	}
	return tx, nil
}

// storeInTurn calls runWithRetries while no other EDS server writes, or else adds a warning. A dry run takes no turn.
func (a *apiHandler) storeInTurn(ctx context.Context, opts writeOptions, plan planner) (result commitResult, err error) {
	if opts.dryRun {
		return a.runWithRetries(ctx, opts, plan)
	}
	endTurn, err := a.TakeTurn(ctx)
	if err != nil {
		return result, problemf(http.StatusServiceUnavailable, "nothing was changed: %v", err)
	}
	defer func() {
		missed := endTurn(a.recordStamps(result.keys))
		if missed == nil || err != nil {
			return
		}
		// The log is the only trace of this if the response has no body.
		a.throttledLog.Warn("change stored without a turn among the EDS servers", "actor", opts.actor, "reason", missed)
		result.warnings = append(result.warnings, fmt.Sprintf("this change was not checked against recent changes at other "+
			"EDS servers, because %v: check the result with `rollcall overrides`", missed))
	}()
	return a.runWithRetries(ctx, opts, plan)
}

// recordStamps returns the current stamp of each record that belongs to one of the overrides.
func (a *apiHandler) recordStamps(keys []override.Key) turn.Stamps {
	stamps := make(turn.Stamps)
	for _, k := range keys {
		a.addStamps(stamps, k.RecordKeys())
	}
	return stamps
}

// errConcurrentChange means that the overrides changed after a file was planned, so the plan no longer leads to the declared
// state.
var errConcurrentChange = fmt.Errorf("other requests are changing the overrides concurrently: %w", override.ErrStale)

// maxPlanAttempts limits how often one request plans a file.
const maxPlanAttempts = 3

// runWithRetries calls runTransaction, and calls it again if a concurrent write has outdated the plan of a file.
func (a *apiHandler) runWithRetries(ctx context.Context, opts writeOptions, plan planner) (result commitResult, err error) {
	for range maxPlanAttempts {
		result, err = a.runTransaction(opts, plan)
		if !errors.Is(err, errConcurrentChange) || ctx.Err() != nil {
			break
		}
	}
	return result, err
}

// runTransaction plans a transaction and runs it. commitResult.after is set only if the transaction has a check.
func (a *apiHandler) runTransaction(opts writeOptions, plan planner) (commitResult, error) {
	before := a.currentState()
	tx, err := plan(before)
	if err != nil {
		return commitResult{}, err
	}
	result := commitResult{before: before, replaced: recordReplaced(tx.edits), warnings: tx.warnings}
	for _, e := range tx.edits {
		result.keys = append(result.keys, e.Key)
	}
	var check func([]override.Override) error
	if tx.check != nil {
		check = func(proposed []override.Override) error {
			snap, err := tx.check(proposed)
			result.after = overrideState{proposed, snap}
			return err
		}
	}
	result.written, result.revision, err = a.Overrides.EditAll(tx.edits, check)
	if opts.isFile && errors.Is(err, override.ErrStale) { // The preconditions of these edits are the plan's, not the caller's.
		err = errConcurrentChange
	}
	return result, err
}

func (a *apiHandler) currentState() overrideState {
	active, _ := a.Overrides.Active()
	return overrideState{active, a.Registry.Snapshot()}
}

// awaitState returns the state after a stored write, and whether the registry has applied the write in time.
func (a *apiHandler) awaitState(r *http.Request, stored commitResult) (state overrideState, isVisible bool) {
	isVisible = a.awaitVisible(r, stored.revision)
	state = a.currentState()
	if isVisible {
		return state, true
	}
	preview := stored.after.snap
	if preview == nil && len(stored.before.snap.ProtectedServices()) > 0 { // A slow registry must not hide a lost login.
		_, preview, _ = a.previewSnapshots(r, state.active)
	}
	state.snap = cmp.Or(preview, state.snap)
	return state, false
}

// toAcknowledge returns what clients must acknowledge after a write to one service, one route or one selector.
func (result commitResult) toAcknowledge() committedWrite {
	service, _ := result.before.snap.Find(result.keys[0].Service)
	return committedWrite{keys: result.keys, written: result.written, before: service}
}
