package report

import "time"

// EventState is what the ledger keeps of a record so that its threshold events can fire again after a correction.
type EventState struct {
	// DeniedBelow is the balance that ends the record's denial. It is nil without a denial, or if an older release stored the entry or the report.
	DeniedBelow *int64 `json:"deniedBelow,omitempty"`
	// Fired lists the events that were sent, the latest last.
	Fired []FiredEvent `json:"fired,omitempty"`
}

// FiredEvent is one threshold under one allowance.
type FiredEvent struct {
	// ID is the one that was sent last, or that of the next repeat if a correction has ended the condition since.
	ID    string `json:"id"`
	Times int    `json:"times"`
	// Counted says that Times includes ID, which is sent again after a crash or a restore. Release 0.7.0 drops the field.
	Counted bool `json:"counted,omitempty"`
}

// DeliveryFailure is an unbroken series of failed attempts to call the webhook.
type DeliveryFailure struct {
	Since time.Time
	// Event is the id in the last attempt, and Cause its error.
	Event, Cause string
}
