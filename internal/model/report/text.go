package report

import (
	"strings"
	"unicode"
	"unicode/utf8"
)

// MaxText bounds names, ids and messages, in bytes. Customers can be longer.
const MaxText = 1000

// AuditKey returns a customer's key values as the audit log can store them.
func AuditKey(customer []string) (key []string) {
	for _, value := range customer {
		key = append(key, strings.ReplaceAll(value, "\x00", "\uFFFD"))
	}
	return key
}

// PlainText reports whether s is a short line that any store accepts.
func PlainText(s string) bool {
	return len(s) <= MaxText && utf8.ValidString(s) && !strings.ContainsFunc(s, unicode.IsControl)
}
