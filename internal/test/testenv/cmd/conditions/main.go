// Command conditions reads the output of git diff -U0 --no-prefix, and refuses two forms on the Go
// lines that it adds: an assignment other than := in the header of an if or a switch, and a mix of
// && and || without brackets.
package main

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io"
	"maps"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

func main() {
	findings, err := check(os.Stdin)
	if err != nil {
		findings = append(findings, "conditions: "+err.Error())
	}
	if len(findings) > 0 {
		fmt.Fprintln(os.Stderr, strings.Join(findings, "\n"))
		os.Exit(1)
	}
}

func check(diff io.Reader) (findings []string, err error) {
	text, err := io.ReadAll(diff)
	if err != nil {
		return nil, err
	}
	added, files := addedLines(string(text)), token.NewFileSet()
	for _, name := range slices.Sorted(maps.Keys(added)) {
		file, err := parser.ParseFile(files, name, nil, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		if ast.IsGenerated(file) {
			continue
		}
		for node := range ast.Preorder(file) {
			at, remedy := refused(node)
			if at == nil {
				continue
			}
			first, last := files.Position(at.Pos()).Line, files.Position(at.End()).Line
			if slices.ContainsFunc(added[name], func(line int) bool { return first <= line && line <= last }) {
				findings = append(findings, fmt.Sprintf("%s:%d: %s", name, first, remedy))
			}
		}
	}
	return slices.Compact(findings), nil
}

// header matches the name of a file, or the first line and the length of a hunk.
var header = regexp.MustCompile(`(?m)^\+\+\+ (.+\.go)\t?$|^@@ \S+ \+(\d+),?(\d*) @@`)

func addedLines(diff string) map[string][]int {
	added, file := map[string][]int{}, ""
	for _, match := range header.FindAllStringSubmatch(diff, -1) {
		if match[1] != "" {
			file = match[1]
			continue
		}
		first, _ := strconv.Atoi(match[2])
		count, _ := strconv.Atoi(cmp.Or(match[3], "1"))
		for i := range count {
			added[file] = append(added[file], first+i)
		}
	}
	return added
}

// refused returns the part of a node that must be rewritten, or nil.
func refused(node ast.Node) (at ast.Node, remedy string) {
	switch n := node.(type) {
	case *ast.IfStmt:
		if assigns(n.Init) {
			return n.Init, "move the assignment out of the if header"
		}
	case *ast.SwitchStmt:
		if assigns(n.Init) {
			return n.Init, "move the assignment out of the switch header"
		}
	case *ast.BinaryExpr:
		if n.Op == token.LOR && (isAnd(n.X) || isAnd(n.Y)) {
			return n, "&& and || are mixed: add brackets, or name the condition"
		}
	}
	return nil, ""
}

func assigns(s ast.Stmt) bool {
	if assignment, ok := s.(*ast.AssignStmt); ok {
		return assignment.Tok != token.DEFINE
	}
	_, counts := s.(*ast.IncDecStmt)
	return counts
}

func isAnd(e ast.Expr) bool {
	binary, ok := e.(*ast.BinaryExpr)
	return ok && binary.Op == token.LAND
}
