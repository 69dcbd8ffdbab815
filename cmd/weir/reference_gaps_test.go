package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/internal/model/report"
)

func TestReferenceOfGapCauses(t *testing.T) {
	file, err := parser.ParseFile(token.NewFileSet(), "../../internal/model/report/gap.go", nil, parser.ParseComments)
	require.NoError(t, err)

	var rows []string
	for node := range ast.Preorder(file) {
		constant, ok := node.(*ast.ValueSpec)
		if !ok || constant.Type == nil || types.ExprString(constant.Type) != "Cause" {
			continue
		}

		opening := constant.Names[0].Name + " means that "
		event, found := strings.CutPrefix(strings.Join(strings.Fields(constant.Doc.Text()), " "), opening)
		require.True(t, found, "a cause needs a comment that starts with %q", opening)

		cause := literalText(constant.Values[0])
		gap := report.Gap{Causes: []string{cause}}
		rows = append(rows, fmt.Sprintf("| `%s` | %s | %s |\n", cause, gap.Effect(), sentenceCell(event)))
	}

	slices.Sort(rows)
	requireGenerated(t, "../../docs/billing.md", "\n| Cause | Bills may be | Event |\n|---|---|---|\n"+strings.Join(rows, ""))
}
