package main

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const hostile = "a\x1b[2Jb\u009b31m\u202ec\rd\te\nf é日本"

func TestUsersTextStaysText(t *testing.T) {
	var out, errOut bytes.Buffer
	c := &call{cli: newCLI(nil, &out, &errOut), output: "text"}

	require.NoError(t, c.print(nil, []string{hostile, "next"}))
	require.Equal(t, `a\u001b[2Jb\u009b31m\u202ec\u000dd\u0009e\nf é日本  next`+"\n", out.String())

	for _, b := range []byte(hostile + "\x9b\r\n") {
		_, err := c.err.Write([]byte{b})
		require.NoError(t, err)
	}
	require.Equal(t, `a\u001b[2Jb\u009b31m\u202ec\u000dd`+"\te\nf é日本\ufffd\r\n", errOut.String())

	out.Reset()
	require.NoError(t, c.printJSON(hostile))
	require.False(t, strings.ContainsFunc(strings.TrimSpace(out.String()), controls))
	var decoded string
	require.NoError(t, json.Unmarshal(out.Bytes(), &decoded))
	require.Equal(t, hostile, decoded)

	out.Reset()
	_, err := c.data.Write([]byte(hostile))
	require.NoError(t, err)
	require.Equal(t, hostile, out.String(), "an export to a file is exact")
}

func TestAnEmptyLastCellKeepsColumnsAligned(t *testing.T) {
	rows := [][]string{{"CHANGE", "MESSAGE"}, {"a long change", ""}, {"short", "why"}}
	assert.Equal(t, "CHANGE         MESSAGE\na long change\nshort          why\n", aligned(rows))
}
