package main

import (
	"bytes"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/weirhq/weir/internal/model/directory"
)

const (
	usedColumn   = "used"
	rawKeyColumn = "api-key"
	// shownProblems is enough to tell one bad row from a bad file.
	shownProblems = 20
)

// earlierRow is one customer's usage from before Weir.
type earlierRow struct {
	line       int
	attributes map[string]string
	used       int64
}

// readEarlierFile returns at least one row.
func (c *call) readEarlierFile(file string) ([]earlierRow, error) {
	read := os.ReadFile
	if file == "-" {
		read = func(string) ([]byte, error) { return io.ReadAll(c.in) }
	}
	data, err := read(file)
	if err != nil {
		return nil, err
	}
	if !utf8.Valid(data) {
		return nil, errors.New("the file is not text in UTF-8; save it as CSV UTF-8")
	}

	table := csv.NewReader(bytes.NewReader(bytes.TrimPrefix(data, []byte("\uFEFF"))))
	if i := bytes.IndexAny(data, ",;\t"); i >= 0 {
		table.Comma = rune(data[i])
	}
	return readEarlierRows(table)
}

func readEarlierRows(table *csv.Reader) (rows []earlierRow, _ error) {
	headings, err := readCells(table)
	distinct := slices.Compact(slices.Sorted(slices.Values(headings)))
	if err != nil || !slices.Contains(headings, usedColumn) || len(distinct) < len(headings) {
		return nil, errors.New("line 1: must name each column once, for example customer,used")
	}
	if slices.Contains(headings, rawKeyColumn) && slices.Contains(headings, directory.KeyAttribute) {
		return nil, errors.New("line 1: api-key and apiKey both name the key; keep one of them")
	}

	var problems []error
	for {
		cells, err := readCells(table)
		switch {
		case errors.Is(err, io.EOF) && len(rows) == 0:
			return nil, errors.New("the file has only headings; add a row for each customer")
		case errors.Is(err, io.EOF):
			return rows, joinProblems(problems)
		case err != nil:
			return nil, fmt.Errorf("%w; give each row one cell per heading", err)
		case strings.Join(cells, "") == "":
			continue
		}

		line, _ := table.FieldPos(0)
		row, err := parseEarlierRow(line, headings, cells)
		rows = append(rows, row)
		problems = append(problems, err)
	}
}

func readCells(table *csv.Reader) ([]string, error) {
	cells, err := table.Read()
	for i := range cells {
		cells[i] = strings.TrimSpace(cells[i])
	}
	return cells, err
}

func parseEarlierRow(line int, headings, cells []string) (row earlierRow, err error) {
	row = earlierRow{line: line, attributes: map[string]string{}}
	for i, cell := range cells {
		switch headings[i] {
		case usedColumn:
			row.used, err = strconv.ParseInt(cell, 10, 64)
			if err != nil {
				return row, fmt.Errorf("line %d: used: must be a whole number without separators, such as 7000", line)
			}
		case rawKeyColumn:
			row.attributes[directory.KeyAttribute] = (&customerKey{apiKey: cell}).value()
		default:
			row.attributes[headings[i]] = cell
		}
	}
	return row, nil
}

// joinProblems is errors.Join for the first few errors.
func joinProblems(problems []error) error {
	problems = slices.DeleteFunc(problems, func(err error) bool { return err == nil })
	if more := len(problems) - shownProblems; more > 0 {
		problems = append(problems[:shownProblems], fmt.Errorf("and %d more problems", more))
	}
	return errors.Join(problems...)
}
