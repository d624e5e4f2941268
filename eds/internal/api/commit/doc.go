// Package commit is the one path that every write to the overrides takes, whether it is a single request, a file or a dry run.
// Start with [Pipeline.Commit], which has these steps:
//
//  1. It waits until no other EDS server is writing, and has a [Planner] turn the request into edits (commit.go, and file.go
//     for a file).
//  2. It rejects a write that breaks a rule. check.go has the rules about the resulting Snapshot, which requests and files
//     share. logins.go and containers.go have those about the overrides themselves, which PlanFile applies to a file, and the
//     handler to a single request.
//  3. It stores the edits, or describes their effect for a dry run (preview.go).
//  4. It asks package warn what may surprise the operator.
//
// The handler can then wait until the clients have acknowledged the write (wait.go).
//
// The package never reads an HTTP request or writes a response, but it rejects a write with a problem document.
package commit
