// Package repocheck has the tests for the rules that the compiler cannot check: which packages may import each other, what
// the public API contains, and whether the manual matches the code.
package repocheck
