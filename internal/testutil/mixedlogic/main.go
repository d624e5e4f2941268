// Command mixedlogic is the check in make lint that rejects && mixed with || without parentheses. Its arguments are Go
// source files. It only parses them, so it also covers files for other platforms and build tags.
package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io"
	"os"
)

func main() {
	if !check(os.Stderr, os.Args[1:]) {
		os.Exit(1)
	}
}

// check writes a line to out for each mixed condition and each file that cannot be parsed. It reports whether there
// were none.
func check(out io.Writer, paths []string) (ok bool) {
	ok = true
	for _, path := range paths {
		files := token.NewFileSet()
		file, err := parser.ParseFile(files, path, nil, parser.SkipObjectResolution)
		if err != nil {
			fmt.Fprintln(out, err)
			ok = false
			continue
		}
		for node := range ast.Preorder(file) {
			if isMixed(node) {
				fmt.Fprintf(out, "%s: && is mixed with ||: name the parts of the condition, or add parentheses\n",
					files.Position(node.Pos()))
				ok = false
			}
		}
	}
	return ok
}

// isMixed reports whether node is an || with a bare && as an operand. The reverse cannot occur, because && binds more
// tightly.
func isMixed(node ast.Node) bool {
	or, ok := node.(*ast.BinaryExpr)
	return ok && or.Op == token.LOR && (isAnd(or.X) || isAnd(or.Y))
}

func isAnd(e ast.Expr) bool {
	and, ok := e.(*ast.BinaryExpr)
	return ok && and.Op == token.LAND
}
