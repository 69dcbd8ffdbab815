package copies

import (
	"strconv"
	"strings"
	"time"
)

// WriterStart returns when Redis began a writer, by its own clock. The writers of a memory store have no time.
func WriterStart(writer string) (_ time.Time, known bool) {
	micros, err := strconv.ParseInt(writer[strings.LastIndexByte(writer, '@')+1:], 10, 64)
	return time.UnixMicro(micros), err == nil
}
