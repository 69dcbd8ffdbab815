package sheet

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// readWorkbook reads one worksheet of an .xlsx file.
func readWorkbook(data []byte, o Options) (*Sheet, error) {
	book, err := openArchive(data)
	if err != nil {
		return nil, errUnreadable(err)
	}
	tabs, err := o.candidates(book.tabs)
	if err != nil {
		return nil, err
	}
	for i, tab := range tabs {
		h, err := o.headerOf(book, tab)
		if errors.Is(err, errNoHeader) {
			err = book.verify(tab.part) // damage to a header must not select the next worksheet
			if err == nil {
				continue
			}
		}
		if err != nil {
			return nil, errUnreadable(err)
		}
		w, err := book.worksheet(tab)
		if err != nil {
			return nil, errUnreadable(err)
		}
		w.fillDown(h.row)
		h.open = w.open
		s, err := read(h, o)
		if others := o.withHeader(book, tabs[i+1:]); err == nil && len(others) > 0 {
			s.Warnings = append(s.Warnings, fmt.Sprintf("only the worksheet %q was read; for one of %q, give --worksheet", tab.name, others))
		}
		return s, err
	}
	return nil, errNoHeader
}

func errUnreadable(cause error) error {
	return fmt.Errorf("the file cannot be read as a workbook (%w); save it as .xlsx or CSV", cause)
}

// candidates returns the worksheet that the options name, or else the visible ones.
func (o *Options) candidates(tabs []tab) ([]tab, error) {
	if o.Worksheet == "" {
		return slices.DeleteFunc(slices.Clone(tabs), func(t tab) bool { return t.hidden }), nil
	}
	var names []string
	for _, t := range tabs {
		if strings.EqualFold(t.name, o.Worksheet) {
			return []tab{t}, nil
		}
		names = append(names, t.name)
	}
	return nil, fmt.Errorf("--worksheet: the workbook has none named %.64q; choose one of %q", o.Worksheet, names)
}

func (o *Options) headerOf(book *archive, t tab) (*header, error) {
	w, err := book.top(t)
	if err != nil {
		return nil, err
	}
	return o.findHeader(w.open)
}

func (o *Options) withHeader(book *archive, tabs []tab) (names []string) {
	for _, t := range tabs {
		if _, err := o.headerOf(book, t); err == nil {
			names = append(names, t.name)
		}
	}
	return names
}
