package regional_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Each write of a state is an arrow of the diagram, with its method and target, and the reverse.
func TestAChargeChangesStateOnlyAsDrawn(t *testing.T) {
	const diagramFile = "charge_state.go"
	type arrow struct{ file, method, to string }

	text, err := os.ReadFile(diagramFile)
	require.NoError(t, err)
	drawn := map[arrow]bool{}
	for _, m := range regexp.MustCompile(`─(\w+)─+► (\w+)`).FindAllStringSubmatch(string(text), -1) {
		drawn[arrow{diagramFile, m[1], m[2]}] = true
	}
	require.NotEmpty(t, drawn)

	names, err := filepath.Glob("*.go")
	require.NoError(t, err)
	written := map[arrow]bool{}
	for _, name := range names {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		require.NoError(t, err)

		var method string
		for node := range ast.Preorder(file) {
			if f, ok := node.(*ast.FuncDecl); ok {
				method = f.Name.Name
			}
			if value := writtenState(node); value != nil {
				written[arrow{name, method, types.ExprString(value)}] = true
			}
		}
	}

	assert.Equal(t, drawn, written, "call a method of %s, or add one there and draw its arrow", diagramFile)
}

// writtenState returns what a node writes to a field named state, or nil. An address counts too.
func writtenState(node ast.Node) ast.Expr {
	isState := func(e ast.Expr) bool { return strings.HasSuffix("."+types.ExprString(e), ".state") }

	switch n := node.(type) {
	case *ast.AssignStmt:
		if i := slices.IndexFunc(n.Lhs, isState); i >= 0 {
			return n.Rhs[min(i, len(n.Rhs)-1)]
		}
	case *ast.KeyValueExpr:
		if isState(n.Key) {
			return n.Value
		}
	case *ast.IncDecStmt:
		if isState(n.X) {
			return n.X
		}
	case *ast.UnaryExpr:
		if n.Op == token.AND && isState(n.X) {
			return n
		}
	}
	return nil
}
