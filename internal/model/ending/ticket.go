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

// IsTicket reports whether a marker's key is that of a ticket's call.
func IsTicket(marker string) bool { return strings.HasSuffix(marker, TicketMarker) }

// Memory returns how long a store keeps the marker with this key.
func Memory(marker string) time.Duration {
	if IsTicket(marker) {
		return TicketLife
	}
	return quota.CorrectionMemory
}
