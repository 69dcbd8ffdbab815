package wire

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
)

// isOrdinary reports whether a response has none of the fields of a block, a look or require_known_key, which checkJSON leaves out.
func isOrdinary(r *weirv1.CheckResponse) bool {
	explains := func(d *weirv1.Decision) bool { return len(d.GetNotes())+len(d.GetParts()) > 0 }
	return r.GetBlocked() == nil && r.UnknownKey == nil && len(r.GetWarnings()) == 0 && !slices.ContainsFunc(r.GetDecisions(), explains)
}

// checkJSON writes an ordinary response without reflection, which would take an eighth of a check's CPU time.
func checkJSON(r *weirv1.CheckResponse) []byte {
	w := jsonWriter{make([]byte, 0, 512)}
	w.open('{')
	w.check(r)
	return append(w.out, '}')
}

func isOrdinaryBatch(b *weirv1.CheckBatchResponse) bool {
	return !slices.ContainsFunc(b.GetResults(), func(r *weirv1.CheckResult) bool { return r.GetResponse() == nil || !isOrdinary(r.GetResponse()) })
}

// batchJSON is checkJSON for a batch without errors.
func batchJSON(b *weirv1.CheckBatchResponse) []byte {
	w := jsonWriter{make([]byte, 0, 512*len(b.GetResults()))}
	w.open('{')
	writeList(&w, "results", b.GetResults(), (*jsonWriter).result)
	return append(w.out, '}')
}

func (w *jsonWriter) result(r *weirv1.CheckResult) {
	w.name("response")
	w.out = append(w.out, '{')
	w.check(r.GetResponse())
	w.out = append(w.out, '}')
	w.nonZero("check", int64(r.GetCheck()))
}

func (w *jsonWriter) check(r *weirv1.CheckResponse) {
	w.optional("allowed", r.Allowed)
	writeList(w, "decisions", r.GetDecisions(), (*jsonWriter).decision)
	writeList(w, "headers", r.GetHeaders(), (*jsonWriter).header)
	w.nonZero("retryAfterMs", r.GetRetryAfterMs())
	w.nonZero("revision", r.GetRevision())
	w.text("holder", r.GetHolder())
	w.nonZero("checkedAtMs", r.GetCheckedAtMs())
	w.nonZero("leaseMs", r.GetLeaseMs())
	w.text("receipt", r.GetReceipt())
	w.nonZero("waitMs", r.GetWaitMs())
}

func (w *jsonWriter) decision(d *weirv1.Decision) {
	w.text("policy", d.GetPolicy())
	w.optional("allowed", d.Allowed)
	w.number("limit", d.GetLimit())
	w.number("remaining", d.GetRemaining())
	w.nonZero("retryAfterMs", d.GetRetryAfterMs())
	w.text("source", d.GetSource())
	w.flag("shadow", d.GetShadow())
	w.text("unit", d.GetUnit())
	w.text("period", d.GetPeriod())
	w.text("missingKey", d.GetMissingKey())
	w.nonZero("rate", d.GetRate())
	w.nonZero("windowMs", d.GetWindowMs())
	w.nonZero("resetMs", d.GetResetMs())
	w.flag("unlimited", d.GetUnlimited())
	w.text("overflow", d.GetOverflow())
	w.flag("capped", d.GetCapped())
	w.flag("unchecked", d.GetUnchecked())
	w.text("message", d.GetMessage())
	w.text("url", d.GetUrl())
	if status := d.GetStatus(); status != 0 {
		w.name("status")
		w.out = strconv.AppendInt(w.out, int64(status), 10)
	}
}

func (w *jsonWriter) header(h *weirv1.Header) {
	w.text("name", h.GetName())
	w.text("value", h.GetValue())
}

// jsonWriter appends fields by protobuf's rules: an int64 is quoted, and an empty field is left out.
type jsonWriter struct{ out []byte }

// open begins a value or a name, after a comma if one precedes it.
func (w *jsonWriter) open(first byte) {
	if n := len(w.out); n > 0 && w.out[n-1] != '{' && w.out[n-1] != '[' {
		w.out = append(w.out, ',')
	}
	w.out = append(w.out, first)
}

func (w *jsonWriter) name(name string) {
	w.open('"')
	w.out = append(append(w.out, name...), `":`...)
}

func writeList[T any](w *jsonWriter, name string, list []T, writeFields func(*jsonWriter, T)) {
	if len(list) == 0 {
		return
	}
	w.name(name)
	w.out = append(w.out, '[')
	for _, element := range list {
		w.open('{')
		writeFields(w, element)
		w.out = append(w.out, '}')
	}
	w.out = append(w.out, ']')
}

func (w *jsonWriter) optional(name string, value *bool) {
	if value != nil {
		w.name(name)
		w.out = strconv.AppendBool(w.out, *value)
	}
}

func (w *jsonWriter) flag(name string, value bool) {
	if value {
		w.optional(name, &value)
	}
}

func (w *jsonWriter) number(name string, value int64) {
	w.name(name)
	w.out = append(strconv.AppendInt(append(w.out, '"'), value, 10), '"')
}

func (w *jsonWriter) nonZero(name string, value int64) {
	if value != 0 {
		w.number(name, value)
	}
}

func (w *jsonWriter) text(name, value string) {
	if value == "" {
		return
	}
	w.name(name)
	if strings.ContainsFunc(value, func(r rune) bool { return r < ' ' || r > '~' }) {
		quoted, _ := json.Marshal(value) //nolint:errchkjson // cannot fail for a string
		w.out = append(w.out, quoted...)
	} else {
		w.out = strconv.AppendQuote(w.out, value) // Go and JSON quote printable ASCII alike
	}
}
