package ending

import (
	"strings"
	"time"

	"github.com/weirhq/weir/quota"
)

// TicketLife is how long after its check a ticket is accepted, and how long its call is recognised.
const TicketLife = 24 * time.Hour

// TicketMarker ends the key under which a store remembers that a ticket has corrected a quota.
// The key thus says how long it lives, wherever its correction is sent, held or saved.
const TicketMarker = "#ticket"

// Memory returns how long a store keeps the marker with this key.
func Memory(marker string) time.Duration {
	if strings.HasSuffix(marker, TicketMarker) {
		return TicketLife
	}
	return quota.CorrectionMemory
}
